"""The names of the gRPC metadata that a caller sends with its request."""

#: By a member: the URI of the user whose call it passes on.
CALLER = "diegod-caller"
#: Sent with CALLER: the ID, issue time and expiry time of that user's certificate.
CALLER_CERTIFICATE = "diegod-caller-certificate"
#: By our own clients: they go to the leader themselves.
FOLLOWS_LEADER = "diegod-follows-leader"
#: By a user's client: the recorded address of the member that is to answer the call.
MEMBER = "diegod-member"
