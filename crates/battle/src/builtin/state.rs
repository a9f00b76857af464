//! Players, pets and skills of a battle, and each viewer's view of them (docs/protocol §5.4, 5.5).
//!
//! The parts of a view are precomputed and shared, so building a view mostly clones `Arc`s. Hidden information exists
//! only in this module, and only [`Side::view`] exposes it.

use std::sync::Arc;

use serverv2_machine::{NanoId, PlayerId};

use super::random::RandomStream;
use super::stats::{self, ACCURACY, CRIT_RATE, EVASION, RAGE_PER_TURN, Stats};
use crate::arcadia::pack::{Pack, Skill};
use crate::arcadia::team::{Pet as TeamPet, Team};
use crate::arcadia::view::{
    Category, Element, MarkView, ModifierState, Multihit, Number, PetView, PlayerView, SkillView,
    StatsView,
};
use crate::selection::Target;

/// Initial rage.
const RAGE_START: u32 = 20;
/// Maximum rage of a player.
pub(super) const RAGE_MAX: u32 = 100;

/// A player and their team.
pub(super) struct Side {
    pub player: PlayerId,
    name: Arc<str>,
    pub(super) rage: u32,
    pub(super) active: usize,
    pub(super) team: Vec<Pet>,
    /// Whether this side knocked out an opposing pet this turn.
    pub(super) scored_knockout: bool,
    no_modifiers: Arc<ModifierState>,
}

/// A pet, either active or on the bench.
pub(super) struct Pet {
    pub(super) id: NanoId,
    name: Arc<str>,
    species_id: Arc<str>,
    pub(super) element: Element,
    pub(super) level: u32,
    pub(super) hp: u32,
    pub(super) stats: Stats,
    /// Skills in display order.
    pub(super) skills: Vec<PetSkill>,
    /// Whether the pet has been active, which reveals it to the opponent.
    appeared: bool,
    marks: Arc<[MarkView]>,
    stats_view: Arc<StatsView>,
    owner_skill_views: Arc<[SkillView]>,
    opponent_skill_views: Arc<[SkillView]>,
}

/// A pet's skill.
pub(super) struct PetSkill {
    pub(super) id: NanoId,
    pub(super) data: Skill,
    used: bool,
}

impl Side {
    /// Returns `None` if the team refers to anything that is not in the pack.
    pub(super) fn new(team: Team, pack: &Pack, random: &mut RandomStream) -> Option<Self> {
        let no_modifiers = Arc::<ModifierState>::default();
        let pets = team.team.into_iter().map(|pet| Pet::new(pet, pack, &no_modifiers, random));
        let mut pets = pets.collect::<Option<Vec<_>>>()?;
        pets.first_mut()?.appeared = true;
        Some(Self {
            player: team.id,
            name: team.name.into(),
            rage: RAGE_START,
            active: 0,
            team: pets,
            scored_knockout: false,
            no_modifiers,
        })
    }

    pub(super) fn active(&self) -> &Pet {
        &self.team[self.active]
    }

    pub(super) fn alive(&self) -> usize {
        self.team.iter().filter(|pet| pet.hp > 0).count()
    }

    /// Returns the indices of the pets that can be switched in.
    pub(super) fn bench(&self) -> impl Iterator<Item = usize> {
        let living = |index: &usize| *index != self.active && self.team[*index].hp > 0;
        (0..self.team.len()).filter(living)
    }

    /// Switches a pet in and returns the id of the pet it replaced.
    pub(super) fn switch_to(&mut self, index: usize) -> NanoId {
        let previous = self.active().id;
        self.active = index;
        self.team[index].appeared = true;
        self.rage = self.rage * 8 / 10;
        previous
    }

    /// Marks a skill of the active pet as used, which reveals it to the opponent.
    pub(super) fn reveal(&mut self, skill: usize) {
        let pet = &mut self.team[self.active];
        if !std::mem::replace(&mut pet.skills[skill].used, true) {
            pet.opponent_skill_views = pet.skills.iter().map(PetSkill::opponent_view).collect();
        }
    }

    pub(super) fn view(&self, is_owner: bool) -> PlayerView {
        PlayerView {
            name: self.name.clone(),
            id: self.player,
            rage: self.rage,
            max_rage: RAGE_MAX,
            active_pet: self.active().id,
            team_alives: self.alive() as u32,
            team: self
                .team
                .iter()
                .map(|pet| match (is_owner, pet.appeared) {
                    (true, _) => pet.owner_view(&self.no_modifiers),
                    (false, true) => pet.opponent_view(),
                    (false, false) => pet.placeholder_view(),
                })
                .collect(),
            modifier_state: is_owner.then(|| self.no_modifiers.clone()),
        }
    }
}

impl Pet {
    fn new(
        pet: TeamPet,
        pack: &Pack,
        no_modifiers: &Arc<ModifierState>,
        random: &mut RandomStream,
    ) -> Option<Self> {
        let species = pack.species(&pet.species)?;
        let stats = stats::stats(&pet, species.base_stats);
        let mut skills = Vec::with_capacity(pet.skills.len());
        for id in &pet.skills {
            skills.push(PetSkill { id: random.id(), data: pack.skill(id)?.clone(), used: false });
        }
        // Climax skills go last. The sort is stable, so the others keep the team's order.
        skills.sort_by_key(|skill| skill.data.category == Category::Climax);
        let mut marks = Vec::new();
        for id in [&pet.ability, &pet.emblem].into_iter().flatten() {
            marks.push(permanent_mark(random.id(), pack.mark(id)?.clone()));
        }
        let stats_view = StatsView {
            max_hp: Number(stats.max_hp.into()),
            atk: Number(stats.atk),
            def: Number(stats.def),
            spa: Number(stats.spa),
            spd: Number(stats.spd),
            spe: Number(stats.spe),
            accuracy: Number(ACCURACY.into()),
            evasion: Number(EVASION.into()),
            crit_rate: Number(CRIT_RATE.into()),
            rage_per_turn: Number(RAGE_PER_TURN.into()),
            weight: pet.weight.unwrap_or(Number(species.weight_min)),
            height: pet.height.unwrap_or(Number(species.height_min)),
        };
        Some(Self {
            id: pet.id,
            name: pet.name.into(),
            species_id: species.id.clone(),
            element: species.element,
            level: pet.level,
            hp: stats.max_hp,
            stats,
            appeared: false,
            marks: marks.into(),
            stats_view: Arc::new(stats_view),
            owner_skill_views: skills.iter().map(|skill| skill.owner_view(no_modifiers)).collect(),
            opponent_skill_views: skills.iter().map(PetSkill::opponent_view).collect(),
            skills,
        })
    }

    fn opponent_view(&self) -> PetView {
        PetView {
            is_unknown: false,
            name: self.name.clone(),
            id: self.id,
            species_id: self.species_id.clone(),
            element: self.element,
            level: self.level,
            current_hp: self.hp,
            max_hp: self.stats.max_hp,
            marks: self.marks.clone(),
            skills: Some(self.opponent_skill_views.clone()),
            stats: None,
            modifier_state: None,
        }
    }

    fn owner_view(&self, no_modifiers: &Arc<ModifierState>) -> PetView {
        PetView {
            skills: Some(self.owner_skill_views.clone()),
            stats: Some(self.stats_view.clone()),
            modifier_state: Some(no_modifiers.clone()),
            ..self.opponent_view()
        }
    }

    fn placeholder_view(&self) -> PetView {
        PetView {
            is_unknown: true,
            name: Arc::default(),
            id: self.id,
            species_id: Arc::default(),
            element: Element::Normal,
            level: 0,
            current_hp: 0,
            max_hp: 0,
            marks: Arc::default(),
            skills: None,
            stats: None,
            modifier_state: None,
        }
    }
}

impl PetSkill {
    fn owner_view(&self, no_modifiers: &Arc<ModifierState>) -> SkillView {
        SkillView { modifier_state: Some(no_modifiers.clone()), ..self.revealed_view() }
    }

    fn opponent_view(&self) -> SkillView {
        if self.used { self.revealed_view() } else { self.placeholder_view() }
    }

    fn revealed_view(&self) -> SkillView {
        let Skill { id, element, category, target, power, rage, accuracy, .. } = &self.data;
        SkillView {
            is_unknown: false,
            id: self.id,
            base_id: id.clone(),
            category: *category,
            element: *element,
            power: *power,
            rage: *rage,
            accuracy: *accuracy,
            priority: self.data.priority,
            target: *target,
            multihit: self.data.multihit,
            sure_hit: self.data.sure_hit,
            tag: self.data.tags.clone(),
            modifier_state: None,
        }
    }

    fn placeholder_view(&self) -> SkillView {
        SkillView {
            is_unknown: true,
            id: self.id,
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
        }
    }
}

/// Builds the mark that displays an ability or emblem. The built-in rules never change it.
fn permanent_mark(id: NanoId, base_id: Arc<str>) -> MarkView {
    MarkView { id, base_id, stack: 1, duration: -1, is_active: true, config: Arc::default() }
}
