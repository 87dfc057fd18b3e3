"""Released names of the codec, the cryptography and other low layers."""
