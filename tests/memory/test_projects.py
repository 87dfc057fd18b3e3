from hive.memory.projects import Project


def test_a_project_reads_personal_memories_but_no_other_project():
    shop = Project("home", "shop")
    visible = ["home", "home/shop", "home/shop/db", "home/conversations/shop", "commons"]
    hidden = ["home/shops", "home/blog", "home/conversations/blog"]
    assert list(filter(shop.hides, visible + hidden)) == hidden


def test_a_shared_project_keeps_its_conversations_private():
    shop = Project("home", "shop", bound="team/shop")
    assert shop.namespaces == ("team/shop", "home/shop")
    assert shop.conversations == "home/conversations/shop"


def test_a_paused_namespace_is_read_and_a_left_one_is_hidden():
    shop = Project("home", "shop", paused="team/shop", is_paused=True, left=("old/shop",))
    assert shop.namespace == "home/shop"
    assert shop.only_reads("team/shop")
    assert not shop.hides("team/shop")
    assert shop.hides("old/shop")
