"""A node's projects: which repository has which, and the relocation that keeps a project's
memories whole when it starts, stops or resumes sharing."""
