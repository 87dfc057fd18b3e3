def test_tokens_are_created_listed_and_revoked(laptop):
    token = laptop.type("token", "create", "--agent", "me", "--expires-in", "2h").stdout.strip()
    (listed,) = laptop.ask("token", "list")["tokens"]
    assert token.startswith("hive_")
    assert listed["expires_at_ms"] - listed["created_at_ms"] == 7_200_000
    assert listed["id"] in laptop.type("token", "list").stdout
    assert [laptop.type("token", "revoke", listed["id"]).exit_code for _ in range(2)] == [0, 1]
    assert "me of home can write now." in laptop.type("capabilities", "--agent", "me").stdout
