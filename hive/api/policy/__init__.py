"""Operations on policies, the actions that wait for approval, and the log's formats."""
