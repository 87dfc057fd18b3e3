"""A node's projects: which repository is which, its captured conversations, and the relocation
that keeps its memories whole when it starts, stops or resumes sharing."""
