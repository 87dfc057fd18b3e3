"""Keeps a project's memories whole when it starts, stops or resumes sharing."""
