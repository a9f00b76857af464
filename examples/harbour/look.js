// How the game looks in a browser. The page calls the default export with one player's view whenever something changes.
// This file needs no build: save it, and /rules/ shows the change.

export const title = 'Harbour';
export const about = 'Nine ships, one at a time. Secretly send a sailor to each: the stronger one takes it. Win with the richest cargo, or with all three ships of one kind.';

const CAPTAINS = { boatswain: 'has seven sailors', lookout: 'sees the next ship', smuggler: 'wins ties' };
const COLOURS = { salt: '#eef4fa', silk: '#f08bb0', tea: '#7ccb8a' };
const SHIPS = 9;

const capital = (word) => word[0].toUpperCase() + word.slice(1);
const worthOf = ({ ships }) => ships.reduce((sum, ship) => sum + ship.worth, 0);
export const teamName = (captain) => `${capital(captain)}: ${CAPTAINS[captain]}`;

const HULL = 'M8 92h124l-18 24H26z';
const MAST = 'M68 6h3v88h-3zM71 6l18 5-18 6z';
const SAILS = 'M75 20q46 26 44 66H75zM64 28Q28 56 22 86h42z';
const boat = (x, y, scale, cargo) =>
  `<g transform="translate(${x} ${y}) scale(${scale})"><path d="${SAILS}" fill="${COLOURS[cargo]}"/><path d="${MAST}${HULL}" fill="#5b3a29"/></g>`;

/** The picture in the lobby. */
export const cover = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 700 220">
  <linearGradient id="sky" x2="0" y2="1"><stop stop-color="#5f9bd0"/><stop offset=".8" stop-color="#ffd9a8"/></linearGradient>
  <path d="M0 0h700v220H0z" fill="url(#sky)"/><circle cx="560" cy="140" r="52" fill="#fff1c9"/>
  <path d="M0 160h700v60H0z" fill="#2f7ea3"/>${boat(110, 92, 0.7, 'tea')}${boat(470, 84, 0.8, 'salt')}${boat(255, 30, 1.45, 'silk')}
  <path d="M0 192${'q25-12 50 0t50 0'.repeat(7)}v28H0z" fill="#1d5f84"/></svg>`;

/** The sailor whom this player has sent. The view says only that they have chosen. */
let sent;

export default function draw({ view, seat, names, choices, choose, messages, end, h, svg }) {
  const me = seat === 'spectator' ? 0 : seat;
  const [ours, theirs] = [view.sides[me], view.sides[1 - me]];
  const coins = (worth) => h('span', { class: 'coins', role: 'img', 'aria-label': `worth ${worth}` }, Array.from({ length: worth }, () => h('i')));
  const picture = ({ cargo }) =>
    svg('svg', { viewBox: '0 0 140 120', 'aria-hidden': true }, svg('path', { d: SAILS, fill: COLOURS[cargo] }), svg('path', { d: MAST + HULL, fill: '#5b3a29' }));

  /** A captain's ships: three places for each kind of cargo. */
  const hold = ({ captain, ships }, name) =>
    h('div', { class: 'hold' },
      h('div', { class: 'captain' }, h('b', null, name), h('small', null, teamName(captain))),
      h('div', { class: 'cargoes' }, Object.entries(COLOURS).map(([cargo, colour]) =>
        h('span', { class: 'cargo', style: `--cargo: ${colour}` }, h('small', null, cargo), [1, 2, 3].map((worth) => {
          const has = ships.some((ship) => ship.cargo === cargo && ship.worth === worth);
          return h('i', { class: has && 'has' }, has && worth);
        })))),
      h('b', { class: 'score', title: 'Worth of the cargo' }, worthOf({ ships })));

  const backs = ({ crew, hasChosen }) =>
    h('div', { class: 'backs' }, crew.map((_, at) => h('i', { class: hasChosen && at === 0 && 'raised' })), h('small', null, hasChosen ? 'has chosen' : ''));

  const card = (key, choice, ...face) => {
    const onclick = () => {
      sent = { ship: view.ship.name, key };
      choose(choice);
    };
    const isSent = ours.hasChosen && sent?.ship === view.ship?.name && sent?.key === key;
    return h('button', { key, class: `sailor ${key === 'pass' ? 'pass' : ''} ${isSent ? 'raised' : ''}`, disabled: !choice, onclick }, face);
  };

  const last = messages.findLast(({ type }) => type === 'taken' || type === 'missed');
  const { ship: gone, by, sailor } = last?.data ?? {};
  const news = end ? `Cargo landed: ${names[me]} ${worthOf(ours)}, ${names[1 - me]} ${worthOf(theirs)}.`
    : !last ? (choices.length > 0 ? 'Send a sailor to take the ship, or pass.' : '')
    : sailor ? `${by === seat ? 'You' : names[by]} took the ${gone.name} with ${sailor.name} (${sailor.strength}).`
    : `The ${gone.name} sailed away. Nobody took it.`;

  const { ship, next } = view;
  return h('div', { class: 'harbour' },
    hold(theirs, names[1 - me]),
    !end && backs(theirs),
    h('div', { class: 'sea' },
      end && h('div', { key: 'fleet', class: 'fleet' }, [...ours.ships, ...theirs.ships].map(picture)),
      !end && ship && [
        h('small', { class: 'count' }, `Ship ${SHIPS - view.coming} of ${SHIPS}`),
        next && h('div', { key: `next ${next.name}`, class: 'next' }, picture(next), h('small', null, `next: ${next.cargo} ${next.worth}`)),
        h('div', { key: ship.name, class: 'ship' }, picture(ship)),
        h('div', { key: 'sign', class: 'sign' }, h('b', null, ship.name), h('span', null, ship.cargo), coins(ship.worth)),
      ]),
    h('p', { class: 'news', role: 'status' }, news),
    end ? null : seat === 'spectator' ? backs(ours) : h('div', { class: 'crew' },
      ours.crew.map(({ name, strength }) => card(name, choices.find((choice) => choice.send?.name === name), h('b', null, strength), h('small', null, name))),
      card('pass', choices.find((choice) => choice.stay), h('b', { 'aria-hidden': true }, '–'), h('small', null, 'Pass'))),
    hold(ours, names[me]));
}

export const css = `
.harbour { overflow: hidden; border-radius: 1rem; background: #12344d; color: #f3f7fa; }
.hold { display: flex; align-items: center; gap: .25rem 1rem; padding: .6rem 1rem; background: #0d283c; }
.captain { flex: 1; min-width: 0; line-height: 1.25; }
.captain > * { display: block; overflow: hidden; text-overflow: ellipsis; white-space: nowrap; }
.captain small, .cargo small, .backs small { color: #a9c3d6; }
.cargoes { display: flex; gap: .75rem; }
.cargo { display: flex; align-items: center; gap: 2px; white-space: nowrap; }
.cargo small { margin-right: .2rem; }
.cargo i { width: 1.15rem; height: 1.15rem; border: 1px solid #fff5; border-radius: .25rem; color: #12344d; font: 700 .75rem/1.05rem system-ui; text-align: center; }
.cargo .has { background: var(--cargo); animation: pop .5s; }
.score { width: 2.25rem; border-radius: 50%; background: #ffcf5c; color: #4a3200; line-height: 2.25rem; text-align: center; }
.backs { position: relative; display: flex; justify-content: center; gap: .3rem; height: 3rem; padding: .45rem; }
.backs i { width: 1.5rem; border: 2px solid #f7ecd4; border-radius: .3rem; background: repeating-linear-gradient(45deg, #b5483a 0 4px, #933327 4px 8px); }
.backs small { position: absolute; right: 1rem; align-self: center; }
.backs .raised { box-shadow: 0 0 .6rem #ffcf5c; }
.sea { position: relative; height: 13rem; overflow: hidden; background: radial-gradient(circle at 78% 62%, #fff1c9 2.4rem, transparent 2.5rem) 0 0 / 100% 70% no-repeat, linear-gradient(#5f9bd0, #ffd9a8 70%, #2f7ea3 70%); }
.sea::after { content: ''; position: absolute; inset: auto -3rem 0; height: 2.6rem; background: radial-gradient(1.9rem .7rem at 50% 0, transparent 98%, #1d5f84) 0 0 / 3rem 100%; animation: waves 5s linear infinite; }
.ship { position: absolute; bottom: 1.6rem; left: calc(50% - 5.75rem); width: 11.5rem; animation: arrive .9s ease-out; }
.ship svg { display: block; transform-origin: 50% 90%; animation: rock 3s ease-in-out infinite alternate; }
.fleet { position: absolute; inset: auto 1rem 1.6rem; display: flex; justify-content: center; animation: arrive 1.5s ease-out; }
.fleet svg { flex: 0 1 7rem; min-width: 0; }
.next { position: absolute; top: 4.5rem; left: 4%; color: #12344d; text-align: center; }
.next svg { display: block; width: 3.6rem; margin: auto; }
.count { position: absolute; top: .5rem; left: 1rem; color: #0d283c; font-weight: 600; }
.sign { position: absolute; z-index: 1; bottom: .4rem; left: 50%; display: flex; align-items: center; gap: .6rem; padding: .15rem .9rem; border-radius: 1rem; background: #f7ecd4; color: #3b2a1c; translate: -50%; white-space: nowrap; }
.coins { display: flex; gap: 2px; }
.coins i { width: .9rem; height: .9rem; border: 2px solid #c98f12; border-radius: 50%; background: #ffcf5c; }
.news { min-height: 1.5em; margin: .5rem 1rem; text-align: center; }
.crew { display: flex; justify-content: center; gap: .5rem; padding: .4rem .75rem .9rem; }
.sailor { width: 4.4rem; height: 5.4rem; padding: 0; border: 2px solid transparent; background: #f7ecd4; color: #3b2a1c; transition: translate .15s, opacity .2s; }
.sailor b { display: block; font: 700 2rem/1.2 Georgia, serif; }
.sailor.pass { border: 2px dashed #a9c3d6; background: none; color: #f3f7fa; }
.sailor:disabled { opacity: .45; }
.sailor:disabled:not(.pass) { color: #3b2a1c; }
.sailor:hover:enabled, .sailor:focus-visible, .sailor.raised { border-color: #ffcf5c; opacity: 1; translate: 0 -.4rem; }
@keyframes arrive { from { translate: -60vw; } }
@keyframes rock { from { rotate: -2deg; } to { rotate: 2deg; } }
@keyframes waves { to { translate: 3rem; } }
@keyframes pop { from { scale: 2.2; } }
@media (prefers-reduced-motion: reduce) { .sea::after, .ship svg { animation: none; } }
@media (max-width: 34rem) {
  .hold { flex-wrap: wrap; padding-block: .4rem; }
  .cargoes { order: 1; flex-basis: 100%; justify-content: space-between; gap: 0; }
  .sea { height: 10.5rem; }
  .ship { left: calc(50% - 4.5rem); width: 9rem; }
  .next { top: 3rem; }
  .backs { justify-content: start; padding-left: 1rem; }
  .crew { flex-wrap: wrap; }
  .sailor { height: 4rem; }
  .sailor b { font-size: 1.5rem; }
}`;
