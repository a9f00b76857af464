//! The names of the counters and of the other single values in the records.

/// Counters that are stored to avoid scans. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Counter {
    /// Number of accounts.
    Players = 0,
    /// Number of the oldest stored report. Report numbers are consecutive.
    FirstReport = 1,
    /// Number of the next report.
    NextReport = 2,
    /// Number of ended battles with a stored report.
    ReportsEnded = 3,
    /// Total duration of those battles, in seconds.
    ReportSeconds = 4,
    /// Number of distinct players in seat A of those battles.
    ReportPlayersA = 5,
    /// Number of distinct players in seat B of those battles.
    ReportPlayersB = 6,
    /// Number of ended battles waiting to be rendered.
    PendingReports = 7,
    /// Total size of their set-ups and inputs.
    PendingBytes = 8,
    /// Number of bans.
    Bans = 9,
    /// Total size of all checkpoints.
    CheckpointBytes = 10,
    /// Number of erased players.
    Erasures = 11,
    /// Number of the latest request to remove deleted data from the nodes' files.
    ScrubRequested = 12,
    /// Number of the latest such request that must not be postponed.
    ScrubUrgent = 13,
    /// Time without a visit after which a guest expires, in milliseconds.
    GuestExpiryMs = 14,
    /// Log time since which visits have been recorded.
    VisitsSince = 15,
    /// Number of token families in the records.
    Logins = 16,
    /// Number of revocations in the records.
    Revocations = 17,
    /// Number of running correspondence battles.
    RunningGames = 18,
    /// Log time before which no further idle battle is woken.
    NextWake = 19,
    /// 1 if events are written to the outbox of webhooks.
    WebhooksEnabled = 20,
    /// Number of the next event.
    NextWebhook = 21,
    /// Number of events in the outbox.
    PendingWebhooks = 22,
    /// Number of events that were dropped.
    DroppedWebhooks = 23,
    /// Total size of the stored assets and their lists.
    AssetBytes = 24,
    /// Number of battles whose assignment is stored.
    Assignments = 25,
    /// Number of failed events that are kept.
    FailedWebhooks = 26,
    /// The end of the grace period of the last restore that was reconciled, which identifies that restore.
    ReconciledRestore = 27,
    /// Number of the next battle that a shared link leads to.
    NextLink = 28,
    /// Number of rated battles so far with more than two players.
    LargeRatedBattles = 29,
    /// Number of the oldest result.
    FirstResult = 30,
    /// Number of the next result.
    NextResult = 31,
    /// Number of the first result that the external database may lack.
    StoredResults = 32,
    /// Log time at which the oldest result expires.
    ResultExpiry = 33,
    /// Number of protections that the external database may lack.
    WaitingProtections = 34,
    /// Version of the newest protection.
    LastProtection = 35,
    /// Version of the last protection that no longer waits.
    StoredProtection = 36,
    /// Number of matches of boardgame.io games.
    Matches = 37,
    /// Number of times that a player has left such a match, or that one has expired.
    MatchDeletions = 38,
}

/// Values that exist at most once. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Single {
    /// The key for the hashes of banned external ids.
    BanKey = 0,
    /// The last battle whose turn has been announced after a restore; a zero byte before the first.
    AnnouncedBattle = 1,
    /// The hash of the URL whose receiver has said that it is gone.
    GoneReceiver = 2,
    /// The current [`Epoch`](crate::Epoch).
    Epoch = 3,
    /// Present while the cluster is known to have no open guests.
    NoOpenGuests = 4,
}
