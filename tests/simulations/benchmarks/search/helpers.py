"""Helpers that several test files of this package use."""

ARTICLES = {
    "en": [
        ("The pumps are in the cellar", "Where is the pump?"),
        ("Trains leave daily", "When do trains leave?"),
    ],
    "ru": [
        ("Насосы стоят в подвале", "Где насос?"),
        ("Поезда уходят утром", "Когда уходит поезд?"),
    ],
}
