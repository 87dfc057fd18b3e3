import json

import pytest

from hive.errors import ConfigError
from simulations.benchmarks.search.parallel_texts import read_parallel
from simulations.benchmarks.search.quality import measure
from tests.simulations.benchmarks.search.helpers import ARTICLES


def test_a_set_needs_no_translation_and_articles_on_one_topic_stay_together(tmp_path):
    def article(title, text, question, **more):
        return {
            "title": title,
            "paragraphs": [{"context": text, "qas": [{"question": question, **more}]}],
        }

    pumps, trains = ARTICLES["ru"]
    data = [article("a", *pumps), article("b", *trains), article("c", *pumps)]
    data.append(article("a", "Насос шумит", "Кто купил насос?", is_impossible=True))
    (tmp_path / "plant-v1.0.ru.json").write_text(json.dumps({"data": data}))
    (found,) = read_parallel(tmp_path)
    assert (found.name, found.code, found.topics) == ("plant-v1.0", "ru", [0, 1, 0])
    assert found.questions == [(pumps[1], 0), (trains[1], 1)]
    assert measure(minilm=0, languages=tmp_path).goal_met


@pytest.mark.parametrize("name", ["xquad.en.json", "de/LC_MESSAGES/apt.mo", "notes.txt"])
@pytest.mark.parametrize("content", [b"", b"[1]", b'{"data": []}', b"\xff\xfe\x00"], ids=range(4))
def test_other_files_are_refused(tmp_path, name, content):
    (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / name).write_bytes(content)
    with pytest.raises(ConfigError):
        measure(languages=tmp_path)
