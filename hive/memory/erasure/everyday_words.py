"""English words that name no subject. A short passage of only these identifies nobody.

The list is model-written. It has no word that is also a common name, such as "Will" or "May".
Contractions have no apostrophe.
"""

from __future__ import annotations

from typing import Final

_WORDS: Final = """
    a about again all also am an and any are arent as at be been both but by can cannot cant could
    did didnt do does doesnt dont each for from had has have he her here him his how i id if im
    in into is isnt it its ive just me more much my no none not now of off on only or our out
    please she should so some still than that thats the their them then there these they
    this those to too up us very was wasnt we were what when where which who why with wont would
    yet you your youre
    afternoon agree anything back best bye check day done else evening fine get go going good got
    great hello help hi idea know later let lets look looks lot makes morning need next ok okay one
    problem question questions regards right see sense soon sorry sounds sure take thank thanks
    think time today tomorrow try understand want welcome well work works yes
"""
EVERYDAY_WORDS: Final = frozenset(word.encode() for word in _WORDS.split())
