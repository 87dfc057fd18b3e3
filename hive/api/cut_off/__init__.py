"""Operations on the deltas that a fork or a seal cut off."""
