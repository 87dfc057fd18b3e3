"""What the commands of several sections share."""
