"""Operations on policies, the actions that wait for approval, and the upgrade that they need."""
