"""The replicated log: proposals become entries in one order, stored on disk by a majority.

`api` is the interface that the rest of the BBS uses: records and a protocol, with no names from
PySyncObj. `engine` is the only implementation. It wraps PySyncObj 0.3.17 (the library), and the
other modules of this package work around the library's flaws without changing its files.

The table lists the flaws of the library as shipped. tests/unit/raftbbs/raft demonstrates each one
and shows that it is fixed here. Comments refer to a flaw by its number.

====  ==============================================================================================
F1    a snapshot advances a follower's commit index over entries that no majority has
F2    acknowledgements have no term, so one from an earlier term counts for new entries
F3    a follower truncates its log at each append, even if it matches, and loses committed entries
F4    an entry that raises is retried forever; a callback that raises applies the entry twice
F5    membership changes are not made one at a time
F6    a snapshot that fails to load is acknowledged
F7    some proposals are never answered; others are reported as not applied when that is unknown
F8    a partitioned leader leads and serves reads for 30 s; no pre-votes, no linearizable reads
F9    votes are counted without checking the sender
F10   the journal file is never flushed, is lost by a crash in compaction, and has no damage check
F12   its notification pipe fills up (b); large entries are split incorrectly (c); log conflicts are
      resolved one entry at a time (d)
F13   a crash between writing a snapshot and writing the log clears the log
F14   a peer is flooded with messages while its snapshot is not ready
F15   every message is a pickle, accepted from any connection
F16   snapshots have no digest, and too few log entries are retained with them
F18   a single write waits for heartbeats; the whole log tail is copied for each batch
F20   the library's own thread can die without reporting it
F21   a commit index beyond the end of the log commits new entries immediately
====  ==============================================================================================

This package is the only importer of `pysyncobj`. `raftbbs.core` interprets the entries. The caller
provides the network streams, the threads and the clock (`step` takes the time as an argument).
"""
