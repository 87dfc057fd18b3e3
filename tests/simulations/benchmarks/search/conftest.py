import json

import pytest


@pytest.fixture
def locomo(tmp_path):
    samples = [
        {
            "conversation": {
                "session_1_date_time": "1:56 pm on 8 May, 2023",
                "session_1": [{"dia_id": "D1:1", "speaker": "Ann", "text": f"I adopted a {pet}."}],
            },
            "qa": [{"question": f"Who adopted a {pet}?", "evidence": ["D1:1"], "category": 1}],
        }
        for pet in ("puppy", "parrot")
    ]
    path = tmp_path / "locomo.json"
    path.write_text(json.dumps(samples))
    return path


@pytest.fixture
def filler(tmp_path):
    path = tmp_path / "filler.txt"
    path.write_text("".join(f"Pump {number} was serviced.\n" for number in range(300)))
    return path
