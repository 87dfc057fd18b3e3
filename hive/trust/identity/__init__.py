"""The life of an identity: invitation, issuing, rotation, cloning and departure."""
