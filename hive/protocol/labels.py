"""The labels by which a queue classifies frames, without importing their components."""

from typing import Final

IHAVE: Final = "ihave"
CREDIT: Final = "push-credit"
SENT: Final = "push-sent"
CANCEL_PUSHES: Final = "push-cancel"
WANT_PUSHES: Final = "push-want"
SERVED: Final = "rc-served"
SUBMIT: Final = "gov-submit"
READ: Final = "gov-read"
FETCH: Final = "gov-fetch"
WANT_CLOSE: Final = "gov-want-close"
WANT_BRANCHES: Final = "gov-want-branches"
BRANCH_HEADS: Final = "gov-branch"

FLOW_LABELS: Final = (CREDIT, SENT, CANCEL_PUSHES, WANT_PUSHES)
