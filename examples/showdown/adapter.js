// Brings the simulator of Pokémon Showdown, as the npm package @pkmn/sim has it. The engine knows what may be chosen and
// who may see what; this file only hands things over.
import { TeamGenerators } from '@pkmn/randoms';
import { Battle, TeamValidator, Teams, toID } from '@pkmn/sim';

/** Without teams of the players' own. */
const DRAWN = 'gen9randombattle';
/** As soon as one player brought a team. Both formats are for one Pokémon at a time, and so are `choices`. */
const BROUGHT = 'gen9ou';

/** A team in packed form, to try those with. */
const TEAM = [
  'Magnezone||leftovers|magnetpull|thunderbolt,flashcannon,voltswitch,thunderwave|Modest|252,,,252,4,||,0,,,,|||,,,,,Fire',
  'Skarmory||rockyhelmet|sturdy|spikes,roost,bodypress,whirlwind|Impish|252,,252,,4,|M||||,,,,,Dragon',
  'Garchomp||lifeorb|roughskin|earthquake,dragonclaw,swordsdance,stealthrock|Jolly|,252,,,4,252|F||||,,,,,Steel',
  'Rotom-Wash||heavydutyboots|levitate|hydropump,voltswitch,willowisp,protect|Calm|252,,4,,252,||,0,,,,|||,,,,,Grass',
  'Gholdengo||airballoon|goodasgold|shadowball,makeitrain,nastyplot,recover|Timid|,,,252,4,252||,0,,,,|||,,,,,Water',
  'Great Tusk||boosterenergy|protosynthesis|headlongrush,icespinner,rapidspin,closecombat|Jolly|,252,,,4,252|||||,,,,,Ground',
].join(']');

Teams.setGeneratorFactory(TeamGenerators);

/**
 * A choice in the engine's own words: `move earthquake`, `move earthquake terastallize`, `switch 3`, `team 2`.
 * @typedef {string} Choice
 *
 * @typedef {object} Messages
 * @property {{ lines: string[] }} lines Lines of the protocol, for everybody or for one player.
 * @property {{ lines: Record<number, string> }} exact Some of the `lines` before it, by their place there, as this
 *   player may see them: with the exact HP of his own team.
 *
 * @typedef {object} State
 * @property {Battle} battle
 * @property {[string, any][]} sent What the engine said and nobody was told yet.
 * @property {[Record<string, Shown>, Record<string, Shown>]} shown By name, what everybody has seen of each team.
 * @property {() => string[]} toJSON The engine holds more than JSON can; its log of inputs is enough to play it again.
 *
 * @typedef {{ details: string, condition: string }} Shown
 *
 * @typedef {object} Saved
 * @property {Record<string, any>} battle In the engine's own format.
 * @property {any[]} requests The engine would make them again without what a player has found out by trying.
 * @property {State['shown']} shown
 */

/**
 * A team in packed form, with what the validator sets right in it, or what is wrong with it.
 * @param {unknown} packed
 * @returns {{ team: any[], wrong: string | null }}
 */
function read(packed) {
  const team = typeof packed === 'string' ? Teams.unpack(packed) : null;
  if (!team) return { team: [], wrong: 'a team is a text in packed form' };
  const wrong = new TeamValidator(BROUGHT).validateTeam(team);
  return { team, wrong: wrong?.join('; ') ?? null };
}

/**
 * Names as the protocol can hold them. The engine names the winner, so they must differ. In its saved states, brackets
 * mark a reference.
 * @param {{ name: string }[]} players
 */
function names(players) {
  const [first, second] = players.map(({ name }) => name.replace(/[|\s[\]]+/g, ' ').trim() || 'Player');
  return [first, first === second ? `${second} (2)` : second];
}

/**
 * @param {Battle} battle
 * @param {State['sent']} sent
 * @param {State['shown']} shown
 * @returns {State}
 */
const stateOf = (battle, sent, [first, second]) => ({
  battle,
  sent,
  shown: [Object.assign(Object.create(null), first), Object.assign(Object.create(null), second)],
  toJSON: () => battle.inputLog,
});

/**
 * @param {State} state
 * @param {import('../../rules/rules.d.ts').Tell<Messages>} tell
 */
function tellAll(state, tell) {
  const { battle, sent, shown } = state;
  battle.sendUpdates();
  for (const [kind, data] of sent.splice(0)) {
    if (kind === 'update') tellLines(data, tell);
    if (kind === 'sideupdate') {
      const [side, ...lines] = data.split('\n');
      // The request is in the view.
      if (!lines[0].startsWith('|request|')) tell(side === 'p1' ? 0 : 1, 'lines', { lines });
    }
  }
  battle.sides.forEach((side, seat) => {
    for (const pokemon of side.active) {
      if (!pokemon) continue;
      const [details, condition] = pokemon.getFullDetails().shared.split('|');
      // Who is in disguise is shown as the one he pretends to be.
      shown[seat][(pokemon.illusion ?? pokemon).name] = { details, condition };
    }
  });
}

/**
 * After `|split|p1` come two lines: what that side may see, and what everybody may. The latter can be empty.
 * @param {string[]} lines
 * @param {import('../../rules/rules.d.ts').Tell<Messages>} tell
 */
function tellLines(lines, tell) {
  /** @type {string[]} */
  const open = [];
  /** @type {Record<number, string>[]} */
  const exact = [{}, {}];
  /** @type {string[][]} */
  const secret = [[], []];
  for (let at = 0; at < lines.length; at += 1) {
    const side = ['|split|p1', '|split|p2'].indexOf(lines[at]);
    if (side === -1) {
      open.push(lines[at]);
      continue;
    }
    const [own, others] = lines.slice(at + 1, at + 3);
    at += 2;
    if (others === '') secret[side].push(own);
    else if (own !== others) exact[side][open.length] = own;
    if (others !== '') open.push(others);
  }
  tell('all', 'lines', { lines: open });
  for (const seat of /** @type {const} */ ([0, 1])) {
    if (Object.keys(exact[seat]).length > 0) tell(seat, 'exact', { lines: exact[seat] });
    if (secret[seat].length > 0) tell(seat, 'lines', { lines: secret[seat] });
  }
}

/**
 * @param {State} state
 * @param {import('../../rules/rules.d.ts').Seat} seat
 * @param {string} choice
 * @param {import('../../rules/rules.d.ts').Tell<Messages>} tell
 */
function hand(state, seat, choice, tell) {
  const { battle } = state;
  const taken = battle.choose(battle.sides[seat].id, choice);
  // Whether a hidden ability holds a Pokémon back is found out by trying. Then the player is told so, his request says
  // it, too, and he chooses again. Any other refusal is a fault of `choices`.
  const { error } = battle.sides[seat].choice;
  if (!taken && !state.sent.some(([, data]) => String(data).includes('|error|[Unavailable choice]'))) {
    throw new Error(`the engine refuses ${choice}: ${error}`);
  }
  tellAll(state, tell);
}

/**
 * What everybody may know.
 * @param {State} state
 */
function open({ battle, shown }) {
  return {
    turn: battle.turn,
    weather: battle.field.weather,
    terrain: battle.field.terrain,
    // The engine keeps rules of the format there as well.
    field: Object.keys(battle.field.pseudoWeather).filter((id) => !battle.ruleTable.has(id)),
    sides: battle.sides.map((side, seat) => ({
      name: side.name,
      left: side.pokemonLeft,
      conditions: Object.keys(side.sideConditions),
      active: side.active.map((pokemon) => pokemon && { ident: String(pokemon), boosts: { ...pokemon.boosts } }),
      shown: shown[seat],
    })),
  };
}

/**
 * What one line of the protocol changes in every view.
 * @param {string} line
 * @returns {import('../../rules/rules.d.ts').Change[]}
 */
function changesOf(line) {
  const [, kind, first = '', second, third] = line.split('|');
  const [, side, name] = /^p([12])a: (.+)/.exec(first) ?? [];
  const shown = ['sides', Number(side) - 1, 'shown', name];
  if (name && (kind === 'switch' || kind === 'drag' || kind === 'replace')) return [[shown, { details: second, condition: third }]];
  if (name && (kind === '-damage' || kind === '-heal')) return [[[...shown, 'condition'], second]];
  if (kind === 'turn') return [[['turn'], Number(first)]];
  if (kind === '-weather' && second !== '[upkeep]') return [[['weather'], first === 'none' ? '' : toID(first)]];
  if (kind === '-fieldstart' && first.endsWith('Terrain')) return [[['terrain'], toID(first.replace('move: ', ''))]];
  if (kind === '-fieldend' && first.endsWith('Terrain')) return [[['terrain'], '']];
  return [];
}

/** @type {import('../../rules/rules.d.ts').Rules<State, Choice, object, Messages, string | null>} */
export default {
  start(players, tell) {
    const format = players.some(({ team }) => team) ? BROUGHT : DRAWN;
    const [p1, p2] = names(players).map((name, seat) => {
      const { team } = players[seat];
      if (team) return { name, team: read(team).team };
      const drawn = Teams.generate(DRAWN);
      // Levels make drawn teams equal to each other, not to one that a player built.
      return { name, team: format === DRAWN ? drawn : drawn.map((set) => ({ ...set, level: 100 })) };
    });
    /** @type {State['sent']} */
    const sent = [];
    // The seed is drawn from `Math.random`, and so is the same in a replay.
    const battle = new Battle({ formatid: /** @type {any} */ (format), p1, p2, send: (...said) => sent.push(said) });
    const state = stateOf(battle, sent, [{}, {}]);
    tellAll(state, tell);
    return state;
  },

  choices({ battle }, seat) {
    const side = battle.sides[seat];
    const request = side.activeRequest;
    if (!request || request.wait || side.isChoiceDone()) return [];
    const team = request.side.pokemon;
    // Who leads; the others follow in their order.
    if (request.teamPreview) return team.map((_, at) => `team ${at + 1}`);

    const reviving = team.some((pokemon) => pokemon.reviving);
    const switches = team.flatMap(({ active, condition }, at) =>
      !active && condition.endsWith(' fnt') === reviving ? [`switch ${at + 1}`] : [],
    );
    if (request.forceSwitch) return switches.length > 0 ? switches : ['pass'];

    const [{ moves, trapped, canTerastallize }] = request.active;
    const usable = moves.filter(({ disabled }) => !disabled).map(({ id }) => `move ${id}`);
    return [
      ...usable,
      ...(canTerastallize ? usable.map((move) => `${move} terastallize`) : []),
      ...(trapped ? [] : switches),
    ];
  },

  choose: hand,

  // The engine's own choice is never one that it refuses.
  timeout: (state, seat, tell) => hand(state, seat, 'default', tell),

  leave(state, seat, tell) {
    state.battle.lose(state.battle.sides[seat]);
    tellAll(state, tell);
  },

  end({ battle }) {
    if (!battle.ended) return null;
    const winner = battle.sides.findIndex(({ name }) => name === battle.winner);
    return { winner: winner === 0 || winner === 1 ? winner : null };
  },

  view(state, viewer) {
    const { battle } = state;
    const seen = open(state);
    if (viewer === 'spectator') return seen;
    if (viewer === 'report') {
      return { ...seen, teams: battle.sides.map((side) => side.getRequestData()), inputs: battle.inputLog };
    }
    const side = battle.sides[viewer];
    return { ...seen, request: side.activeRequest ?? { wait: true, side: side.getRequestData() } };
  },

  // What a client animates is read from the lines, so a message costs no view. The server sends the rest of what has
  // changed with the last message of a choice.
  changes: (_state, _viewer, message) => message.type === 'lines' && message.data.lines.flatMap(changesOf),

  // Only between turns: in the middle of one the engine holds functions, which its format drops.
  save({ battle, shown }) {
    if (battle.requestState !== 'move' || battle.sides.some((side) => side.choice.actions.length > 0)) return null;
    return { battle: battle.toJSON(), requests: battle.sides.map((side) => side.activeRequest), shown };
  },

  load(/** @type {Saved} */ saved) {
    const battle = Battle.fromJSON(saved.battle);
    /** @type {State['sent']} */
    const sent = [];
    battle.restart((...said) => sent.push(said));
    battle.sides.forEach((side, seat) => {
      side.activeRequest = saved.requests[seat];
    });
    return stateOf(battle, sent, saved.shown);
  },

  checkTeam: (team) => (team === null || team === undefined ? null : read(team).wrong),

  teams: [null, TEAM],

  // What the request says of the other's team, and the names of those that were never seen.
  hidden({ battle, shown }, seat) {
    const other = battle.sides[1 - seat];
    const unseen = other.pokemon.filter(({ name }) => !(name in shown[1 - seat]));
    return [
      ...other.getRequestData().pokemon,
      ...unseen.flatMap(({ name }) => [`${other.id}: ${name}`, `${other.id}a: ${name}`]),
    ];
  },
};
