"""Released constants of the servers, whose limits now follow the limit of open files."""

SESSION_COUNT_MAX = 256
DESCRIPTOR_SHARE = 4
LATE_COUNT_MAX = 8
CONNECTION_COUNT_MAX = 256
