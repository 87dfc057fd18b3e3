"""Helpers that several test files of this package use."""

HEAD = 'namespace = "org/a"\n'


def forbid(condition):
    return f'@id("r") forbid (principal, action, resource)\nwhen {{ {condition} }};'


def rules(text):
    return f"rules = '''\n{text}\n'''\n"
