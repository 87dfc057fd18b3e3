"""Helpers that several test files of this package use."""


def script(path, text):
    path.write_text(text)
    path.chmod(0o700)
    return path
