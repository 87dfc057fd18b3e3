"""Operations for task tokens, workload rules and agents that keep their own keys."""
