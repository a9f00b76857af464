/** Harbour: two captains bid sailors for the cargo of nine ships. README.md tells how it is played. */
import type { End, Rules, Seat, Tell, Viewer } from 'serverv2';

export type Ship = { name: string; cargo: string; worth: number };
export type Sailor = { name: string; strength: number };
/** What a player queues with: what this captain does better than others. */
export type Captain = 'boatswain' | 'lookout' | 'smuggler';
export type Choice = { send: Sailor } | { stay: true };
export type Side = { captain: Captain; crew: Sailor[]; choice: Choice | null; ships: Ship[] };
/** `ship` is at the quay, and the first of `coming` is next. */
export type State = { ship: Ship | null; coming: Ship[]; sides: [Side, Side] };

/** For each sailor whom the viewer may not know there is a null. */
type SideView = { captain: Captain; crew: (Sailor | null)[]; hasChosen: boolean; ships: Ship[] };
export type View = { you: Viewer; ship: Ship | null; next: Ship | null; coming: number; sides: SideView[] };
export type Messages = {
  arrived: { ship: Ship };
  sighted: { ship: Ship };
  taken: { ship: Ship; by: Seat; sailor: Sailor };
  missed: { ship: Ship };
};

const CAPTAINS: Captain[] = ['boatswain', 'lookout', 'smuggler'];
const CARGOES = ['salt', 'silk', 'tea'];
// Each name is there once and part of no other word in a view, so `hidden` can say by names what nobody may find.
const SHIPS = 'Heron Osprey Puffin Curlew Gannet Plover Avocet Dunlin Fulmar'.split(' ');
const SAILORS = `Agnes Bruno Clara Diego Edith Felix Greta Hamid Irene Jonas Kirsa Lucio
  Mabel Nuria Oscar Petra Quinn Rosie Silas Tomas Ursel Viggo Wanda Yusuf`.split(/\s+/);

const crewOf = (captain: Captain) => (captain === 'boatswain' ? 7 : 6);
const sent = ({ choice }: Side) => (choice && 'send' in choice ? choice.send : null);
const worth = ({ ships }: Side) => ships.reduce((sum, ship) => sum + ship.worth, 0);
const hasMonopoly = ({ ships }: Side) =>
  CARGOES.some((cargo) => ships.filter((ship) => ship.cargo === cargo).length === 3);

function shuffled<Item>(items: Item[]): Item[] {
  const rest = [...items];
  return items.map(() => rest.splice(Math.floor(Math.random() * rest.length), 1)[0]);
}

/** Who takes the ship: whose sailor is stronger. Of two equals, the one whose captain is the only smuggler. */
export function taker([first, second]: [Side, Side]): Seat | null {
  const [one, other] = [sent(first)?.strength ?? 0, sent(second)?.strength ?? 0];
  if (one !== other) return one > other ? 0 : 1;
  if (one === 0 || first.captain === second.captain) return null;
  return first.captain === 'smuggler' ? 0 : second.captain === 'smuggler' ? 1 : null;
}

export function end({ ship, coming, sides }: State): End | null {
  if (hasMonopoly(sides[0])) return { winner: 0, reason: 'monopoly' };
  if (hasMonopoly(sides[1])) return { winner: 1, reason: 'monopoly' };
  if (ship !== null || coming.length > 0) return null;
  const ahead = worth(sides[0]) - worth(sides[1]);
  return ahead === 0 ? { winner: null, reason: 'equal_cargo' } : { winner: ahead > 0 ? 0 : 1, reason: 'richer_cargo' };
}

/** The next ship is at the quay; after the last one there is none. */
function arrive(state: State, tell: Tell<Messages>) {
  state.ship = state.coming.shift() ?? null;
  if (state.ship !== null) tell('all', 'arrived', { ship: state.ship });
  const [next] = state.coming;
  for (const seat of [0, 1] as const) {
    if (next && state.sides[seat].captain === 'lookout') tell(seat, 'sighted', { ship: next });
  }
}

/** Both have chosen. Who takes the ship sails with it; the other comes back, and nobody learns who it was. */
function settle({ ship, sides }: State, tell: Tell<Messages>) {
  const by = taker(sides);
  const sailor = by === null ? null : sent(sides[by]);
  if (ship && by !== null && sailor) {
    sides[by].ships.push(ship);
    sides[by].crew = sides[by].crew.filter(({ name }) => name !== sailor.name);
    tell('all', 'taken', { ship, by, sailor });
  } else if (ship) {
    tell('all', 'missed', { ship });
  }
  for (const side of sides) side.choice = null;
}

// `satisfies`, and no type behind the name: so clients can take the types of views and choices from it.
export const rules = {
  // The server stores the state after each step, so it must be plain JSON.
  replicate: 'state',

  start(players, tell) {
    const ships = SHIPS.map((name, at) => ({ name, cargo: CARGOES[at % 3], worth: 1 + Math.floor(at / 3) }));
    const sailors = shuffled(SAILORS.map((name, at) => ({ name, strength: 1 + (at % 8) })));
    const [first, second] = players.map(({ team: captain }): Side => {
      const crew = sailors.splice(0, crewOf(captain)).sort((a, b) => a.strength - b.strength);
      return { captain, crew, choice: null, ships: [] };
    });
    const state: State = { ship: null, coming: shuffled(ships), sides: [first, second] };
    arrive(state, tell);
    return state;
  },

  // The first one is taken when a player's time is up.
  choices({ sides }, seat) {
    const { choice, crew } = sides[seat];
    return choice ? [] : [{ stay: true }, ...crew.map((sailor) => ({ send: sailor }))];
  },

  choose(state, seat, choice, tell) {
    state.sides[seat].choice = choice;
    if (state.sides.some((side) => side.choice === null)) return;
    settle(state, tell);
    if (end(state) === null) arrive(state, tell);
  },

  end,

  view({ ship, coming, sides }, viewer) {
    const seesNext = viewer === 'report' || (viewer !== 'spectator' && sides[viewer].captain === 'lookout');
    const seen = sides.map(({ captain, crew, choice, ships }, seat) => {
      const knows = viewer === seat || viewer === 'report';
      return { captain, crew: crew.map((sailor) => (knows ? sailor : null)), hasChosen: choice !== null, ships };
    });
    return { you: viewer, ship, next: seesNext ? (coming[0] ?? null) : null, coming: coming.length, sides: seen };
  },

  checkTeam: (team) => (CAPTAINS.includes(team as Captain) ? null : `a captain is one of ${CAPTAINS.join(', ')}`),
  teams: CAPTAINS,

  invariant: ({ sides }) =>
    sides.every(({ captain, crew, ships }) => crew.length + ships.length === crewOf(captain)) ||
    'one sailor leaves the crew with each ship',

  hidden({ coming, sides }, seat) {
    const unseen = sides[seat].captain === 'lookout' ? coming.slice(1) : coming;
    return [...sides[1 - seat].crew, ...unseen].map(({ name }) => name);
  },
} satisfies Rules<State, Choice, View, Messages, Captain>;
