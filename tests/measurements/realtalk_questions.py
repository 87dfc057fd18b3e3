"""Converts three data sets of chats for `hive bench compare`. hive was not tuned on them.

    python tests/measurements/realtalk_questions.py REALTALK TOPICAL_CHAT CMU_DOG

The arguments are checkouts from github.com. It writes two files to the current folder:

- `realtalk.json`, for `--locomo`: the ten chats of danny911kr/REALTALK (Lee et al., 2025), with the
  questions and evidence that its annotators wrote. Messages without text are left out.
- `filler.txt`, for `--filler`: the distinct turns of the test and validation sets of
  alexa/Topical-Chat (Gopalakrishnan et al., 2019), then those of festvox/datasets-CMU_DoG
  (Zhou et al., 2018).
"""

import json
import re
import sys
from datetime import datetime
from pathlib import Path

TOPICAL_SETS = ("test_freq", "test_rare", "valid_freq", "valid_rare")


def as_locomo(chat):
    conversation = {}
    for session in filter(re.compile(r"session_\d+").fullmatch, chat):
        began = datetime.strptime(chat[f"{session}_date_time"], "%d.%m.%Y, %H:%M:%S")
        conversation[f"{session}_date_time"] = began.strftime("%I:%M %p on %d %B, %Y")
        conversation[session] = [
            {"dia_id": turn["dia_id"], "speaker": turn["speaker"], "text": text}
            for turn in chat[session]
            if (text := turn["clean_text"].strip())
        ]
    return {"conversation": conversation, "qa": chat["qa"]}


def turns(topical_chat, cmu_dog):
    for name in TOPICAL_SETS:
        for chat in json.loads((topical_chat / f"conversations/{name}.json").read_bytes()).values():
            yield from (turn["message"] for turn in chat["content"])
    for path in sorted(cmu_dog.glob("Conversations/*/*.json")):
        yield from (turn["text"] for turn in json.loads(path.read_bytes())["history"])


def main(realtalk, topical_chat, cmu_dog):
    chats = [json.loads(path.read_bytes()) for path in sorted(realtalk.glob("data/*.json"))]
    Path("realtalk.json").write_text(json.dumps(list(map(as_locomo, chats))))
    lines = dict.fromkeys(" ".join(text.split()) for text in turns(topical_chat, cmu_dog))
    filler = "".join(f"{line}\n" for line in lines if re.search("[A-Za-z]", line))
    Path("filler.txt").write_text(filler, encoding="utf-8")


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
