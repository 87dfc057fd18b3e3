import pytest

from hive.search.answers.asking import question_in


@pytest.mark.parametrize(
    ("prompt", "question"),
    [
        ("I must check it. Where does Mrs. Lind live? Be brief.", "Where does Mrs. Lind live?"),
        ("One thing: what is the max. load of crane 2?", "what is the max. load of crane 2?"),
        ("我在写报告。王伟住在哪里？请简短回答。", "王伟住在哪里？"),
        ("Where is Bo? Where is Ann?", "Where is Bo? Where is Ann?"),
        ("Find the gate code. Be brief.", "Find the gate code. Be brief."),
    ],
    ids=["title", "abbreviation", "no spaces", "two questions", "none"],
)
def test_the_only_question_of_a_prompt_is_found(prompt, question):
    assert question_in(prompt) == question
