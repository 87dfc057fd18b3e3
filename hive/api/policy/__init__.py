"""Operations on policies and on the actions that wait for approval."""
