"""Keys, signatures, encryption and text armour."""
