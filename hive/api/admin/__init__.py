"""Operations that only the operator may call."""
