# Peer 0.2: it rejects the field.
