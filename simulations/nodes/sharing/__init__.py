"""The scripts of `life-cycle` in which three people share projects."""
