//! Simulated receivers of a battle under test: both players' clients and the report.
//!
//! Each builds its copy of the state solely from the deltas it receives. It panics if that copy differs from the view,
//! a sequence id is skipped, or hidden information leaks.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};
use serverv2_machine::{NanoId, Seat};
use sha2::{Digest, Sha256};

use crate::arcadia::event::Event;
use crate::arcadia::view::{BattleView, Category, Element, Multihit, PetView, SkillView};
use crate::engine::delta::Delta;
use crate::engine::message::{AnyEvent, Message};
use crate::engine::{Sink, Viewer, Visible};
use crate::patch::patch;
use crate::selection::Target;

pub(super) const VIEWERS: [Viewer; 3] =
    [Viewer::Player(Seat::A), Viewer::Player(Seat::B), Viewer::Unrestricted];

/// How thoroughly the clients check each message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CheckLevel {
    /// Apply the delta and compare the whole state after every message.
    Patch,
    /// Serialise each message as it would be sent, for the digest.
    Write,
    /// Only check the views for leaks of hidden information.
    ViewsOnly,
}

pub(super) struct Clients {
    check_level: CheckLevel,
    copies: [Client; 3],
    next_sequence: u64,
    digest: Sha256,
    /// Messages since the last [`Clients::take`], each with its three deltas.
    received: Vec<(Message, [Option<Value>; 3])>,
    /// Ids of the pets and skills that the messages have revealed.
    revealed: BTreeSet<NanoId>,
    /// Seat, id and name of each pet whose name is a unique marker, for detecting leaks.
    secrets: Vec<(Seat, NanoId, String)>,
    pub(super) messages: u64,
}

#[derive(Default)]
struct Client {
    last: Option<BattleView>,
    copy: Value,
    /// Expected value of `copy`: the last view as a client would parse it.
    expected: Value,
}

impl Client {
    /// Converts a view to the expected JSON, reusing the previous result for unchanged pets.
    fn update_expected(&mut self, view: &BattleView) {
        let mut previous = std::mem::take(&mut self.expected);
        let mut without_teams = view.clone();
        let teams = without_teams.players.each_mut().map(|player| std::mem::take(&mut player.team));
        let mut expected = json_round_trip(&without_teams);
        expected.as_object_mut().unwrap().remove("sequenceId");
        for (seat, team) in teams.iter().enumerate() {
            let last = self.last.as_ref().map_or(&[][..], |last| &last.players[seat].team);
            let pets = team.iter().enumerate().map(|(index, pet)| match last.get(index) {
                Some(same) if same == pet => previous["players"][seat]["team"][index].take(),
                _ => json_round_trip(pet),
            });
            expected["players"][seat]["team"] = pets.collect();
        }
        self.expected = expected;
    }
}

/// Round-trips through JSON text, as the deltas do, because parsing a float may lose its last bit.
fn json_round_trip(value: &impl serde::Serialize) -> Value {
    serde_json::from_str(&serde_json::to_string(value).unwrap()).unwrap()
}

impl Clients {
    pub(super) fn new(check_level: CheckLevel) -> Self {
        let client = || Client { last: None, copy: json!({}), expected: Value::Null };
        Self {
            check_level,
            copies: [client(), client(), client()],
            next_sequence: 0,
            digest: Sha256::new(),
            received: Vec::new(),
            revealed: BTreeSet::new(),
            secrets: Vec::new(),
            messages: 0,
        }
    }

    /// Takes the messages since the last call, with the deltas for A, B and the observer.
    pub(super) fn take(&mut self) -> Vec<(Message, [Option<Value>; 3])> {
        std::mem::take(&mut self.received)
    }

    /// Returns the digest of all messages sent to any viewer.
    pub(super) fn digest(self) -> [u8; 32] {
        self.digest.finalize().into()
    }

    /// Checks the initial state and records what is visible from the start: both active pets.
    pub(super) fn check_initial_state(&mut self, state: &dyn Visible) {
        let view = state.view(Viewer::Unrestricted).into_pets().unwrap();
        assert_eq!(view.sequence_id, None);
        self.revealed.extend(view.players.iter().map(|player| player.active_pet));
        for (seat, player) in [Seat::A, Seat::B].into_iter().zip(&view.players) {
            let secret = player.team.iter().filter(|pet| pet.name.starts_with("secret"));
            let secret = secret.map(|pet| (seat, pet.id, pet.name.to_string()));
            self.secrets.extend(secret);
        }
        for viewer in VIEWERS {
            self.check_hidden(viewer, &state.view(viewer).into_pets().unwrap());
        }
    }

    /// Asserts that a message to a player does not name an opposing pet that has not appeared yet.
    fn check_text(&self, viewer: Viewer, sent: &str) {
        for (seat, id, name) in &self.secrets {
            let hidden = viewer == Viewer::Player(Seat::ALL[1 - seat.index()])
                && !self.revealed.contains(id);
            assert!(!hidden || !sent.contains(name.as_str()), "{sent}");
        }
    }

    fn check_hidden(&self, viewer: Viewer, view: &BattleView) {
        for (seat, player) in [Seat::A, Seat::B].into_iter().zip(&view.players) {
            let own = viewer == Viewer::Unrestricted || viewer == Viewer::Player(seat);
            assert_eq!(player.modifier_state.is_some(), own);
            for pet in &player.team {
                let may_see = own || self.revealed.contains(&pet.id);
                self.check_pet(pet, own, may_see);
            }
        }
    }

    fn check_pet(&self, pet: &PetView, own: bool, may_see: bool) {
        assert_eq!((pet.stats.is_some(), pet.modifier_state.is_some()), (own, own));
        assert_eq!((pet.is_unknown, pet.skills.is_some()), (!may_see, may_see));
        if !may_see {
            let empty = pet.name.is_empty() && pet.species_id.is_empty() && pet.marks.is_empty();
            assert!(empty && pet.element == Element::Normal, "{pet:?}");
            assert_eq!((pet.level, pet.current_hp, pet.max_hp), (0, 0, 0));
        }
        for skill in pet.skills.iter().flat_map(|skills| skills.iter()) {
            let may_see = own || self.revealed.contains(&skill.id);
            assert_eq!((skill.is_unknown, skill.modifier_state.is_some()), (!may_see, own));
            if !may_see {
                check_placeholder(skill);
            }
        }
    }
}

fn check_placeholder(skill: &SkillView) {
    let expected = SkillView {
        is_unknown: true,
        id: skill.id,
        base_id: Arc::default(),
        category: Category::Physical,
        element: Element::Normal,
        power: 0,
        rage: 0,
        accuracy: 0,
        priority: 0,
        target: Target::Opponent,
        multihit: Multihit::Fixed(1),
        sure_hit: false,
        tag: Arc::default(),
        modifier_state: None,
    };
    assert_eq!(*skill, expected);
}

impl Sink for Clients {
    fn message(&mut self, message: Message, state: &dyn Visible) {
        assert_eq!(message.sequence_id, self.next_sequence, "sequence ids are consecutive from 0");
        self.next_sequence += 1;
        self.messages += 1;
        match &message.event {
            AnyEvent::Pets(Event::PetSwitch { to_pet, .. }) => self.revealed.insert(*to_pet),
            AnyEvent::Pets(Event::SkillUse { skill, .. }) => self.revealed.insert(*skill),
            _ => false,
        };
        let mut deltas = [None, None, None];
        for (index, viewer) in VIEWERS.into_iter().enumerate() {
            let view = state.view(viewer).into_pets().unwrap();
            assert_eq!(view.sequence_id, Some(message.sequence_id));
            self.check_hidden(viewer, &view);
            if self.check_level == CheckLevel::ViewsOnly {
                continue;
            }
            let delta = Delta::between(self.copies[index].last.as_ref(), &view);
            let sent = serde_json::to_string(&message.on_wire(delta.as_ref())).unwrap();
            self.check_text(viewer, &sent);
            self.digest.update(&sent);
            let client = &mut self.copies[index];
            if self.check_level == CheckLevel::Patch {
                let mut sent: Value = serde_json::from_str(&sent).unwrap();
                if let Some(delta) = sent.get_mut("stateDelta").map(Value::take) {
                    patch(&mut client.copy, &delta);
                    deltas[index] = Some(delta);
                }
                client.update_expected(&view);
                assert_eq!(client.copy, client.expected, "after {message:?} for {viewer:?}");
            }
            client.last = Some(view);
        }
        if self.check_level == CheckLevel::Patch {
            self.received.push((message, deltas));
        }
    }
}
