//! How each command is drawn, and how often. A command without a row does not compile.

use serverv2_machine::limits::*;
use serverv2_machine::*;

use crate::levels::{CHECKS_LEVEL, OWNER_LEVEL};
use crate::{DAY_MS, Draw, engine};

/// A group of commands on which a log can concentrate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Area {
    Accounts,
    Backend,
    Battles,
    Cluster,
    Correspondence,
    Packs,
    PrivateRooms,
    Queues,
    Removal,
}

impl Area {
    /// Their number is prime, so that consecutive seeds combine each with every other choice that a seed makes.
    pub(crate) const FOCUSED: [Self; 11] = {
        use Area::*;
        [
            Queues,
            Accounts,
            Battles,
            Correspondence,
            PrivateRooms,
            Cluster,
            Backend,
            Removal,
            Correspondence,
            PrivateRooms,
            Packs,
        ]
    };
}

pub(crate) struct Row {
    name: &'static str,
    pub(crate) area: Area,
    pub(crate) weight: usize,
    pub(crate) draw: fn(&Draw<'_>) -> Option<Command>,
}

/// Returns the names of all commands.
pub fn names() -> impl Iterator<Item = &'static str> {
    ROWS.iter().map(|row| row.name)
}

/// A row has the command's weight, its name, and then either its fields or an expression.
macro_rules! table {
    (|$d:ident| $($area:ident { $($weight:literal $name:ident $({ $($fields:tt)* })? $(= $value:expr)?;)+ })+) => {
        /// Returns the name of a command's type.
        pub fn name_of(command: &Command) -> &'static str {
            match command {
                $($(Command::$name(_) => stringify!($name),)+)+
            }
        }

        pub(crate) const ROWS: &[Row] = &[$($(Row {
            name: stringify!($name),
            area: Area::$area,
            weight: $weight,
            draw: |#[allow(unused_variables)] $d| Some(Command::$name($($name { $($fields)* })? $($value)?)),
        },)+)+];
    };
}

table! { |d|
    Cluster {
        3 NodeUp = d.node_up();
        1 NodeGone = d.process().map(|(node, incarnation)| NodeGone { node, incarnation, grace_ms: d.ms() })?;
        1 DrainNode = d.process().map(|(node, incarnation)| DrainNode { node, incarnation })?;
        1 ForgetNode { node: d.process()?.0 };
        1 SetEngines { engines: vec![engine(); d.size(1, PACKS_PER_NODE_MAX)] };
        1 RaiseLevel { level: d.of([FIRST_LEVEL, LATEST_LEVEL + 1]) };
        1 SetAccountsLocation = d.accounts_location();
        8 OpenSession = d.internal()?.open_session(d.player());
        8 OpenExternalSession { open: d.external()?.open_session(d.player()), name: d.name() };
        9 CloseSession = d.socket().map(|(session, socket)| CloseSession { session, socket, grace_ms: d.ms(), was_isolated: Added(d.has_defaults() && d.one_in(4)), lag_ms: Added(if d.has_defaults() { d.ms() as u32 } else { 0 }) })?;
        1 EndSessions { player: d.player(), session: d.of([None, Some(d.session()?.session)]), grace_ms: d.ms() };
        1 SetReports { enabled: !d.one_in(4) };
        6 StoreReport = d.store_report()?;
        1 ExpireReports { before: WallTime(d.ms()), older_than_ms: d.ms(), at_most: d.of([0, 1, 3]) };
        1 CloseStaleReports { older_than_ms: d.ms(), from: d.serial() };
        9 AdvanceRestore { step: d.restore_step()? };
        1 BeginEpoch = BeginEpoch::new([d.below(3) as u8; 16], d.of([0, d.machine.level()]));
        1 MarkArchived { results: d.serial(), protections: d.of([0, u64::MAX]) };
        2 AdoptArchived = d.adopt_archived()?;
    }
    Accounts {
        1 CreatePlayer = d.internal()?.guest();
        2 CreateGuestWithTokens { guest: d.internal()?.guest(), lifetimes: d.lifetimes() };
        1 RenamePlayer { player: d.internal()?.player(), name: d.name() };
        4 RefreshTokens = d.internal()?.refresh()?;
        3 RevokeToken = d.refresh().map(|it| RevokeToken { token: it.token, remaining_ms: it.remaining_ms })?;
        6 CreateCode = d.internal()?.create_code();
        4 CheckCode = d.code(d.purpose())?;
        12 BindEmail = d.code(Purpose::Bind).map(|CheckCode { email, hash, .. }| {
            BindEmail { player: d.player(), authenticated: !d.one_in(3), email, hash, lifetimes: d.lifetimes() }
        })?;
        20 RecoverPlayer = d.code(Purpose::Recover).map(|CheckCode { email, hash, .. }| {
            RecoverPlayer { email, hash, lifetimes: d.lifetimes() }
        })?;
        2 UnbindEmail { player: d.registered()? };
        7 IssueTokens { player: d.external()?.account(d.player()), lifetimes: d.lifetimes() };
        12 RefreshExternalTokens = d.external()?.refresh().map(|refresh| {
            RefreshExternalTokens { player: d.account(d.or_wrong(refresh.player, d.player())), refresh }
        })?;
        3 ChangeAccess = d.change_access();
        1 SetOpenGuests { may_exist: d.one_in(2) };
        1 ProtectGuest { player: d.player() };
        1 ClaimGuest = d.claim();
    }
    Queues {
        9 JoinQueue = d.when(d.machine.level() < CHECKS_LEVEL || d.one_in(3))?.join(d.free_session()?, false);
        7 JoinRuleSetQueue { join: d.join(d.free_session()?, false), queue: d.queue(false), known: d.known() };
        20 JoinChecked = d.join_checked(false)?;
        12 RecheckTicket = d.recheck()?;
        2 LeaveQueue { session: d.or_wrong(d.pick(d.machine.all_tickets())?.session.clone(), d.session()?) };
        2 BlockPlayer { by: d.player(), target: d.player(), blocked: !d.one_in(3) };
        2 DeclineRematch = d.rematch().map(|(player, it)| DeclineRematch { player, of: it.of })?;
        1 MarkRatingsStored = d.mark_ratings();
        9 EndBattle = d.end_battle()?;
    }
    PrivateRooms {
        3 OpenPrivateRoom = d.open_private_room()?;
        2 OpenPersistentRoom { open: d.open_private_room()?, wait_ms: d.ms() };
        18 JoinPrivateRoom = d.join_private_room()?;
        24 ChangePrivateRoom = d.change_private_room()?;
        16 StartPrivateRoom = d.start_private_room()?.start;
        20 StartCheckedPrivateRoom = d.start_private_room()?;
    }
    Battles {
        20 AppendInput = d.append_input()?;
        24 AppendStep = d.when(d.machine.level() < OWNER_LEVEL || d.one_in(6))?.append_step()?;
        36 CommitStep = d.commit_step()?;
        4 SuspendBattle { room: d.after()?.0, credit_ms: d.ms() as u32, has_failed: d.one_in(2) };
        12 ResumeBattle = d.resume_battle()?;
        1 ReassignBattles = d.pick(d.machine.nodes()).map(|it| ReassignBattles { node: it.id, incarnation: it.incarnation })?;
        4 Serving { behind_ms: d.ms() as u32 };
        3 HoldAbsentSeats { since_ms: d.ms() as u32 };
        2 AwaitOwner = d.resume_battle().map(|it| AwaitOwner { room: it.room })?;
        2 LimitBattles { limit: d.one_in(3).then(|| u32::from(d.one_in(2))) };
        2 MoveBattles { to: d.pick(d.machine.nodes())?.id, count: 2 };
        14 ConfirmStep = d.confirm_step()?;
        2 AbandonBattle = d.socket().map(|(session, socket)| AbandonBattle { session, socket })?;
        2 TickBattle = d.after().map(|(room, after)| TickBattle { room, after, reading: d.reading() })?;
        1 AbortBattle = d.after().map(|(room, after)| AbortBattle { room, after })?;
        2 FailBattle = d.after().map(|(room, after)| FailBattle { room, after, why: d.text(FAILURE_BYTES_MAX) })?;
        3 EndBattleWithReason { end: d.end_battle()?, reason: d.text(END_REASON_BYTES_MAX) };
        2 EndWithDetails = d.end_with_details()?;
        1 StateDigest = d.after().map(|(room, number)| {
            StateDigest { room, number, digest: Digest([1; 32]), rebuilt: d.one_in(2) }
        })?;
        2 SaveCheckpoint = d.after().map(|(room, after)| SaveCheckpoint { room, after, bytes: d.blob() })?;
        14 PauseClocks = d.when(!d.has_defaults() || d.one_in(5))?.seat().map(|(room, seat, _)| PauseClocks { room, seat, ms: d.ms() as u32 })?;
        2 RecordRoundTrip = d.seat().map(|(room, seat, _)| RecordRoundTrip { room, seat, ms: d.ms() as u16 })?;
        3 Spectate { session: d.free_session()?, room: d.after().map(|(room, ..)| (!d.one_in(4)).then_some(room))? };
    }
    Correspondence {
        7 PostTicket = d.post_ticket()?;
        6 OpenCorrespondence = d.open_correspondence()?;
        2 LeaveCorrespondence { session: d.seat()?.2 };
        7 RecordTurn = d.record_turn()?;
        1 SetHoliday { player: d.player(), ms: d.or_wrong(d.of([0, DAY_MS, 2 * DAY_MS]), u64::MAX) };
        3 Tick {};
        1 CreateMatch = d.create_match()?;
        6 ChangeMatch = d.change_match()?;
        1 RemoveMatches = d.remove_matches()?;
    }
    Backend {
        10 StartBattle = d.start_battle()?;
        2 AddTime = d.seat().map(|(room, _, it)| AddTime { room, players: vec![it.player], ms: d.ms() as u32 })?;
        1 EndLogins { player: d.player(), grace_ms: d.ms() };
        3 LinkPlayer = d.link();
        2 LogInLinked { player: d.account(d.linked()?), lifetimes: d.lifetimes() };
        1 SetWebhooks { enabled: !d.one_in(4) };
        1 RemoveWebhooks { events: vec![(d.serial(), d.one_in(2)); d.size(1, WEBHOOKS_REMOVED_MAX)] };
        3 ChangeWebhooks { change: d.webhook_change() };
    }
    Packs {
        3 StorePack = d.store_pack(d.below(20) as u8);
        2 ActivatePack { pack: d.when(!d.machine.has_named_games())?.any_pack() };
        1 OfferGames = d.offer_games()?;
        6 ChangeGames = d.change_games()?;
        2 StartUpload = d.start_upload();
        5 StoreAssets = d.store_assets()?;
        5 StoreRules = StoreRules(d.store_pack(d.upload()?));
        1 EvictPack {};
    }
    Removal {
        2 PutBan {
            target: d.ban_target(), reason: d.text(BAN_TEXT_BYTES_MAX), by: "operator".into(),
            until: (!d.one_in(3)).then(|| WallTime(d.machine.last_at().plus_ms(d.ms()).0))
        };
        3 LiftBan { target: d.ban_target() };
        2 ErasePlayer { player: d.erasing().map_or_else(|| d.player(), |it| it.0) };
        4 AdvanceErasure { step: d.erasure_step() };
        1 SetGuestExpiry { period_ms: d.or_wrong(d.of([0, 10, 10, 700]), u64::MAX) };
        1 RecordVisit { player: d.player() };
        2 ExpireGuests {
            step: d.of([ExpiryStep::Begin, ExpiryStep::Begin, ExpiryStep::Finish, ExpiryStep::Cancel, ExpiryStep::Retire]),
            players: vec![d.player(), d.player(), d.guest().player]
        };
    }
}
