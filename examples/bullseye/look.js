// How the game looks in a browser: the target, a row for each player, and the viewer's hand.

export const title = 'Bullseye';
export const about = 'For one to five players. Each round, play the card that is closest to the target. Whoever misses by the least in total wins.';
export const cover = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 700 220"><path d="M0 0h700v220H0z" fill="#1f4d43"/>
  ${[96, 72, 48, 24].map((r, ring) => `<circle cx="350" cy="110" r="${r}" fill="${ring % 2 ? '#d9483b' : '#fbf3e2'}"/>`).join('')}</svg>`;
// On a phone held sideways, the hand would be below the window.
export const fit = true;

export default function draw({ view, seat, names, choices, choose, pending, messages, end, h }) {
  const own = view.players[seat];
  const played = own?.played ?? pending;
  const last = messages.findLast(({ type }) => type === 'revealed')?.data;
  const row = ({ misses, hasPlayed, hasLeft, side }, at) =>
    h('tr', { class: at === seat ? 'own' : hasLeft && 'soft' },
      h('th', { scope: 'row' }, side !== null && `${'●▲'[side]} `, names[at]),
      h('td', null, hasLeft ? 'left' : hasPlayed && 'played'),
      h('td', null, last?.cards[at]),
      h('td', null, misses));
  const card = ({ card }) =>
    h('button', { key: card, class: 'number', disabled: choices.length === 0 || Boolean(played), 'aria-pressed': String(card === played?.card), onclick: () => choose({ card }) }, card);
  const hand = [...(own?.hand ?? []), ...(own?.played ? [own.played] : [])].sort((one, other) => one.card - other.card);
  const facts = [`Round ${view.round} of ${view.rounds}`, view.next && `next target ${view.next}`, view.par && `par ${view.par}`];
  return h('div', { class: 'bullseye' },
    view.target && h('b', { class: 'target', role: 'img', 'aria-label': `Target ${view.target}` }, view.target),
    h('p', { class: 'soft' }, facts.filter(Boolean).join(' · ')),
    h('table', null,
      h('tr', { class: 'soft' }, h('td', { class: 'name' }), h('td'), h('th', null, last && `For ${last.target}`), h('th', null, 'Missed')),
      view.players.map(row)),
    !end && h('div', { class: 'hand' }, hand.map(card)));
}

export const css = `
  .bullseye { display: grid; justify-items: center; gap: .5rem; padding: .5rem; }
  .bullseye p { margin: 0; }
  .target { display: grid; place-items: center; width: 5.5rem; height: 5.5rem; border-radius: 50%; color: #fff; font-size: 1.6rem;
    background: radial-gradient(circle closest-side, #b8362b 55%, #fbf3e2 57% 78%, #b8362b 80%); }
  table { width: min(100%, 28rem); border-collapse: collapse; table-layout: fixed; }
  th, td { overflow: hidden; padding: .1rem .2rem; text-align: end; text-overflow: ellipsis; white-space: nowrap; font-weight: 400; }
  th[scope=row] { text-align: start; }
  .name { width: 36%; }
  tr + tr { border-top: 1px solid var(--line); }
  .own * { font-weight: 600; }
  .hand { display: flex; flex-wrap: wrap; justify-content: center; gap: .4rem; padding-top: .5rem; }
  .number { width: 3.2rem; height: 4.4rem; padding: 0; font-size: 1.3rem; }
  .number[aria-pressed=true] { border-color: var(--accent); opacity: 1; transform: translateY(-.4rem); }`;
