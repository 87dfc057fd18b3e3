"""Questions to the holders of namespaces that this node does not keep (P12)."""
