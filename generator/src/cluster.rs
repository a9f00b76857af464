//! Draws a cluster's set-up, nodes, packs, reports, webhooks and restores.

use serverv2_machine::limits::*;
use serverv2_machine::*;

use crate::Draw;
use crate::levels::{PACKS_LEVEL, WEBHOOKS_LEVEL};
use crate::table::Area;

/// The numbers of the packs that have assets.
const WITH_ASSETS: [u8; 3] = [20, 21, 22];

/// Returns the built-in pack, which the nodes should have.
pub fn builtin_pack() -> PackRef {
    PackRef { engine: "builtin/1".into(), digest: Digest([2; 32]) }
}

/// Returns the engine in Node.js that some packs need.
pub fn engine() -> PackRef {
    PackRef::for_nodejs("node-24/1", "v24.1.0")
}

fn scripted_pack(number: u8) -> PackRef {
    let engine = if number % 5 == 4 { engine().engine } else { "js/1".into() };
    PackRef { engine, digest: Digest([number; 32]) }
}

/// Returns a pack's assets, of which it shares the first with the other packs.
fn assets(pack: u8) -> [(&'static str, Asset); 2] {
    [("shared", 0), ("own", pack)]
        .map(|(name, it)| (name, Asset { hash: Digest([it; 32]), bytes: 2 }))
}

impl Draw<'_> {
    /// Draws what the other commands need, while it is missing, and the raise of the feature level in mid-log.
    pub(crate) fn set_up(&self) -> Option<Command> {
        let (machine, level) = (self.machine, self.machine.level());
        let stores_packs = level >= PACKS_LEVEL;
        let has_builtin = machine.nodes().any(|it| it.packs.contains(&builtin_pack()));
        let wants_rules = stores_packs && (self.log.is_scripted || !has_builtin);
        let default = self.default_game();
        let has_rules = default
            .as_ref()
            .is_some_and(|it| it.pack.is_scripted() && it.is_playable(self.records));
        let packs = PacksView::new(self.records);
        Some(if machine.accounts_location().is_none() && self.records.player_count() == 0 {
            self.accounts_location().into()
        } else if level < self.log.first_level && !self.one_in(8) {
            RaiseLevel { level: self.log.first_level }.into()
        } else if level < LATEST_LEVEL && machine.session_count() > 2 && self.one_in(70) {
            RaiseLevel { level: self.of([level + 1, LATEST_LEVEL]) }.into()
        } else if wants_rules && !has_rules && self.one_in(2) {
            match packs.is_complete(&scripted_pack(1)) {
                true => self.activate(scripted_pack(1)),
                false => self.store_pack(1).into(),
            }
        } else if default.is_none() && has_builtin && self.one_in(2) {
            self.activate(builtin_pack())
        } else if self.log.has_games
            && level >= DEFAULTS_LEVEL
            && !machine.has_named_games()
            && self.one_in(8)
        {
            self.offer_games()?.into()
        } else if !machine.reports_enabled() && self.one_in(8) {
            SetReports { enabled: true }.into()
        } else if level >= WEBHOOKS_LEVEL
            && self.one_in(20)
            && !WebhooksView::new(self.records).is_enabled()
        {
            SetWebhooks { enabled: true }.into()
        } else if self.log.focus == Area::Packs && stores_packs && self.one_in(3) {
            self.when(packs.list().len() < PACKS_STORED_MAX)?;
            self.store_pack(
                self.pick((0..20).filter(|it| !packs.is_complete(&scripted_pack(*it))))?,
            )
            .into()
        } else if self.one_in(4) {
            self.get_ready()?.into()
        } else {
            self.connect()?
        })
    }

    pub(crate) fn accounts_location(&self) -> SetAccountsLocation {
        let location = match self.log.has_database != self.errs() {
            true => AccountsLocation::Database([1; 16]),
            false => AccountsLocation::Cluster,
        };
        SetAccountsLocation { location }
    }

    pub(crate) fn node_up(&self) -> NodeUp {
        // A scripted pack that all nodes have loaded can be activated before it is stored.
        let packs = vec![builtin_pack(), scripted_pack(0), engine()];
        let wrong = vec![self.wrong_pack(); self.size(1, PACKS_PER_NODE_MAX)];
        let level = self.or_wrong(LATEST_LEVEL, self.machine.level() - self.of([0, 1]));
        NodeUp { packs: self.or_wrong(packs, wrong), level, grace_ms: self.ms() }
    }

    pub(crate) fn process(&self) -> Option<(NodeId, Incarnation)> {
        let node = self.pick(self.machine.nodes())?;
        Some((self.or_wrong(node.id, NodeId(9)), self.or_wrong(node.incarnation, Incarnation(0))))
    }

    fn wrong_pack(&self) -> PackRef {
        PackRef { engine: self.text(PACK_ENGINE_LEN_MAX), digest: Digest([8; 32]) }
    }

    pub(crate) fn any_pack(&self) -> PackRef {
        let stored = self.pick(PacksView::new(self.records).list()).filter(|_| !self.one_in(4));
        let loaded = self.of([builtin_pack(), scripted_pack(0)]);
        self.or_wrong(stored.map_or(loaded, |it| it.pack), self.wrong_pack())
    }

    pub(crate) fn blob(&self) -> Blob {
        Blob(vec![self.of([1, 2]); self.or_wrong(2, 0)].into())
    }

    /// Draws the next part of a pack. Every third pack has two parts.
    pub(crate) fn store_pack(&self, number: u8) -> StorePack {
        let pack = self.or_wrong(scripted_pack(number), self.wrong_pack());
        let parts = if pack.digest.0[0].is_multiple_of(3) { 2 } else { 1 };
        let has_begun = PacksView::new(self.records).list().iter().any(|it| it.pack == pack);
        let part = if has_begun && !self.one_in(4) { parts - 1 } else { 0 };
        let bytes = self.or_wrong(self.blob(), Blob(vec![0; PACK_PART_BYTES_MAX + 1].into()));
        StorePack { pack, part: self.or_wrong(part, 2), parts: self.or_wrong(parts, 0), bytes }
    }

    pub(crate) fn start_upload(&self) -> StartUpload {
        let number = self.of(WITH_ASSETS);
        let list = AssetList::from_iter(assets(number));
        let assets = match self.one_in(4) {
            true => UploadedAssets::Stored(list.digest()),
            false => UploadedAssets::Listed(list),
        };
        StartUpload { pack: self.or_wrong(scripted_pack(number), builtin_pack()), assets }
    }

    /// Draws a pack whose upload has begun.
    pub(crate) fn upload(&self) -> Option<u8> {
        let has_begun = |it: &u8| {
            AssetsView::new(self.records).has_list(AssetList::from_iter(assets(*it)).digest())
        };
        self.or_wrong(self.pick(WITH_ASSETS.into_iter().filter(has_begun)), Some(1))
    }

    pub(crate) fn store_assets(&self) -> Option<StoreAssets> {
        let number = self.upload()?;
        let chunk =
            |(_, it): (_, Asset)| AssetChunk { hash: it.hash, number: 0, bytes: self.blob() };
        let chunks = assets(number).map(chunk)[self.of([0, 0, 1])..].to_vec();
        Some(StoreAssets { pack: scripted_pack(number), chunks })
    }

    pub(crate) fn store_report(&self) -> Option<StoreReport> {
        let view = ReportsView::new(self.records);
        let pending = self.pick(view.pending(4)).map(|it| it.room);
        let room = self.of([pending, pending, self.pick(view.newest(0, 4)).map(|it| it.room)])?;
        let rendered = match self.below(8) {
            _ if self.external().is_some() => Rendered::InDatabase,
            0 => Rendered::Nothing(MissingReason::ReplayFailed),
            1..4 => Rendered::Deferred,
            4 if self.one_in(3) => Rendered::Messages(Blob(vec![7; RECORD_BYTES_MAX + 1].into())),
            _ => Rendered::Messages(self.blob()),
        };
        Some(StoreReport { room, rendered })
    }

    /// Draws the number of a report, a webhook or a scrub.
    pub(crate) fn serial(&self) -> u64 {
        self.or_wrong(self.number() % 5, u64::MAX)
    }

    pub(crate) fn webhook_change(&self) -> WebhookChange {
        match self.below(8) {
            0 => WebhookChange::HasReceiver(self.one_in(2)),
            1 => WebhookChange::Gone(self.of([None, Some(Digest([1; 32]))])),
            2 | 3 => WebhookChange::Resend(0, self.serial()),
            4 => WebhookChange::Discard(self.serial(), self.serial()),
            _ => WebhookChange::GiveUp(vec![(self.serial(), self.text(WEBHOOK_TEXT_BYTES_MAX))]),
        }
    }

    pub(crate) fn end_with_details(&self) -> Option<EndWithDetails> {
        let end = self.end_battle()?;
        let end =
            self.of([Ok(end), Ok(end), Err(AbortBattle { room: end.room, after: end.after })]);
        let reason = self.one_in(2).then(|| self.text(END_REASON_BYTES_MAX));
        let timed_out = Seat::ALL.iter().map(|_| self.one_in(3)).collect();
        let excused = Seat::ALL.into_iter().filter(|_| self.one_in(4)).collect();
        let sides = EndSides { drawn: self.drawn_sides(), are_named: self.one_in(2), excused };
        Some(EndWithDetails { end, reason, timed_out, sides })
    }

    pub(crate) fn adopt_archived(&self) -> Option<AdoptArchived> {
        self.when(self.machine.restore_stage(self.records).is_some())?;
        let now = WallTime(self.machine.last_at().0);
        let result = self.end_battle().and_then(|EndBattle { room, outcome, .. }| {
            let told = BattleResult { outcome: self.of([None, Some(outcome)]), reason: None };
            Some(ResultRecord::derived(
                room,
                &self.machine.room(room)?.setup.player_ids(),
                &told,
                now,
            ))
        });
        let protection = match self.below(6) {
            0 => Protection::Ban(self.ban_target(), None, None),
            1 => Protection::Block(self.player(), self.player(), self.one_in(2)),
            2 => Protection::Guest(self.player()),
            3 => {
                let secrets = vec![[self.below(6) as u8; 32]];
                Protection::Access(
                    self.player(),
                    GuestAccess { secrets, is_unproven: self.one_in(2) },
                )
            }
            4 => Protection::Binding(self.player(), Binding { at: now, is_undone: self.one_in(2) }),
            _ => Protection::LoginsEnded(self.player(), now),
        };
        let player = self.player();
        let protection = match self.pick(self.machine.logins_of(self.records, player)) {
            Some(Login { pair, .. })
                if self.machine.level() >= SAFEGUARDS_LEVEL && self.one_in(2) =>
            {
                let refresh = self.of([pair.refresh, pair.access]);
                let later = TokenPair { refresh, issued_s: pair.issued_s + 1, ..pair };
                Protection::Renewal(player, later, self.of([None, Some(pair.refresh)]))
            }
            _ => protection,
        };
        Some(AdoptArchived {
            results: Vec::from_iter(result),
            protections: vec![protection; self.size(1, ADOPTED_MAX)],
        })
    }

    pub(crate) fn restore_step(&self) -> Option<RestoreStep> {
        self.when(self.machine.restore_stage(self.records).is_some())?;
        Some(match self.below(6) {
            0 if self.log.has_database => RestoreStep::Ratings(vec![(
                self.player(),
                self.queue(false).rule_set,
                self.known()?,
            )]),
            0..3 => {
                let EndBattle { room, outcome, .. } = self.end_battle()?;
                let (outcome, reason) =
                    (self.of([None, Some(outcome)]), self.text(END_REASON_BYTES_MAX));
                RestoreStep::Results(vec![FinalResult { room, outcome, reason }])
            }
            3 => RestoreStep::Links(vec![self.link(); self.size(1, RESTORED_MAX)]),
            4 => RestoreStep::Reconciled,
            _ => RestoreStep::AnnounceTurns,
        })
    }
}
