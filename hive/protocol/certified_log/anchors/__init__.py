"""The anchors in the governance log. `consensus.final_past` proposes them and reads the past."""
