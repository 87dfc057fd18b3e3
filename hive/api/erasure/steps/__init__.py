"""The four steps of a forget: select, check, write and report.

1. `selecting` finds what the caller has named, and `related` adds what must go with it.
2. `checking` gives each target its `Fate`, and checks every forget. A dry run stops here.
3. `writing` has all the effects.
4. `reporting` builds the result. It reads the targets before step 3 erases them.
"""
