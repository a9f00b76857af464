// The board. Drag a piece, or choose it and then its square, by touch, mouse, or the arrow keys and Enter.

export const title = 'Chess';
export const about = 'Play a game of blitz now, or take three days for each move.';
export const offersOptional = true;
export const fill = true;

const FILES = 'abcdefgh';
const NAMES = { k: 'king', q: 'queen', r: 'rook', b: 'bishop', n: 'knight', p: 'pawn' };
const SIDES = ['White', 'Black'];
const DRAWS = { offer: 'Offer a draw', accept: 'Accept the draw', decline: 'Decline' };
const STEPS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };
/** A press that moves less than this is a click. */
const DRAG_PX = 5;

const dot = (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 1 ${2 * r} 0a${r} ${r} 0 1 1 ${-2 * r} 0z`;
const FOOT = 'M11 39v-2q0-3 3-3h17q3 0 3 3v2z';
/** The outline of each piece in a square of 45, and the lines inside it. */
const SHAPES = {
  k: ['M21 4h3v3h3v3h-3v4h-3v-4h-3V7h3zM14 34c0-4-7-7-7-13 0-6 8-7 11.5-3q0-4 4-4t4 4C30 14 38 15 38 21c0 6-7 9-7 13z', 'M18.5 19l4 8 4-8M15 30h15'],
  q: [`M14 34L8 15l8 8-1-13 5.5 11 2-13 2 13L30 10l-1 13 8-8-6 19z${dot(7.5, 13, 2)}${dot(14.5, 8.5, 2)}${dot(22.5, 6.5, 2)}${dot(30.5, 8.5, 2)}${dot(37.5, 13, 2)}`, 'M15 30h15'],
  r: ['M14 34l2-16-4-3V8h5v3h3V8h5v3h3V8h5v7l-4 3 2 16z', 'M17.5 18h10M16 30h13'],
  b: [`M16 34l2-5c-8-6-2-14 4.5-19 6.5 5 12.5 13 4.5 19l2 5z${dot(22.5, 7.5, 2.5)}`, 'M22.5 17v7M19.5 20h6M19.5 29h6'],
  n: ['M14 34c0-6 7-8 8-14-3 3-6 2-9 6-2 1-6-1-5-4l7-10V6l4 3 3-3 1 4c9 1 12 10 10 24z', 'M16.5 15.5h.5M26 14q4 4 4 15'],
  p: [`M15 34q5-5 5-11h-3q0-3 3-4h5q3 1 3 4h-3q0 6 5 11z${dot(22.5, 14.5, 5)}`, ''],
};

export const cover = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 315 99">
  <pattern id="squares" y="-18" width="90" height="90" patternUnits="userSpaceOnUse"><path d="M0 0h90v90H0z" fill="#eedcb8"/><path d="M0 0h45v90h45V45H0z" fill="#b08860"/></pattern>
  <path d="M0 0h315v99H0z" fill="url(#squares)"/>
  ${[...'rnqkbnp'].map((type, at) => `<path transform="translate(${45 * at} 27)" d="${SHAPES[type][0]}${FOOT}" fill="${at < 3 ? '#fff' : '#333'}" stroke="#111" stroke-width="1.5" stroke-linejoin="round"/>`).join('')}</svg>`;

/** The pieces of a position by square. White's are capital letters. */
function piecesOf(fen) {
  const letters = fen.split(' ')[0].replaceAll('/', '').replace(/\d/g, (count) => ' '.repeat(count));
  return new Map([...letters].flatMap((letter, at) => (letter === ' ' ? [] : [[FILES[at % 8] + (8 - (at >> 3)), letter]])));
}
const sideOf = (letter) => (letter < 'a' ? 0 : 1);

/** The move that the player has begun: `{ fen, from, to }`. It has `to` only while a promotion is asked for. */
let begun = {};
/** The square that the Tab key reaches. */
let cursor;
/** The press on a piece: `{ from, x, y }`. Once it is a drag, `at` is its place on the board, in squares. */
let held;

export default function draw({ view, seat, names, choices, optional = [], choose, pending, end, redraw, h, svg }) {
  if (pending) choices = [];
  if (begun.fen !== view.fen || choices.length === 0) begun = {};
  if (choices.length === 0) held = undefined;
  const [me, mover, pieces] = [seat === 1 ? 1 : 0, view.moves.length % 2, piecesOf(view.fen)];
  if (pending?.from) {
    pieces.set(pending.to, (me === 0 ? pending.promotion?.toUpperCase() : pending.promotion) ?? pieces.get(pending.from));
    pieces.delete(pending.from);
  }
  const squareAt = (column, row) => (me === 0 ? FILES[column] + (8 - row) : FILES[7 - column] + (row + 1));
  const movesTo = (to) => choices.filter((move) => move.from === begun.from && move.to === to);
  const focus = (selector) => document.querySelector(selector)?.focus();
  cursor ??= squareAt(4, 6);

  const begin = (move) => {
    begun = { fen: view.fen, ...move };
    redraw();
    focus(move.to ? '.promotion button' : `[data-square=${cursor}]`);
  };
  const finish = (move) => {
    choose(move);
    begin({});
  };
  const press = (square) => {
    cursor = square;
    const moves = movesTo(square);
    if (moves.length === 1) finish(moves[0]);
    else if (moves.length > 1) begin({ from: begun.from, to: square });
    else begin(square !== begun.from && choices.some(({ from }) => from === square) ? { from: square } : {});
  };

  const dragging = {
    onpointerdown({ target, button, clientX: x, clientY: y }) {
      const from = target.closest('[data-square]')?.dataset.square;
      held = button === 0 && choices.some((move) => move.from === from) ? { from, x, y } : undefined;
    },
    onpointermove({ currentTarget: board, pointerId, buttons, clientX: x, clientY: y }) {
      if (!held || buttons === 0 || (!held.at && Math.hypot(x - held.x, y - held.y) < DRAG_PX)) return;
      const { left, top, width } = board.getBoundingClientRect();
      // The board then gets the click that ends the drag, instead of a square.
      board.setPointerCapture(pointerId);
      held.at = [x - left, y - top].map((px) => (8 * px) / width);
      begun = { fen: view.fen, from: held.from };
      redraw();
    },
    onpointerup() {
      const place = held?.at?.map(Math.floor);
      held = undefined;
      if (!place) return;
      const to = place.every((at) => at >= 0 && at < 8) && squareAt(...place);
      if (movesTo(to).length > 0) press(to);
      else begin(to === begun.from ? { from: to } : {});
    },
    onpointercancel() {
      held = undefined;
      redraw();
    },
  };

  const picture = (type, side) =>
    svg('svg', { class: SIDES[side], viewBox: '0 0 45 45', 'aria-hidden': true }, svg('path', { d: SHAPES[type][0] + FOOT }), svg('path', { d: SHAPES[type][1] }));

  const cell = (column, row) => {
    const square = squareAt(column, row);
    const letter = pieces.get(square);
    const [type, side] = letter ? [letter.toLowerCase(), sideOf(letter)] : [];
    const [isTarget, isCheck] = [movesTo(square).length > 0, view.isCheck && type === 'k' && side === mover];
    const isLast = square === view.last?.from || square === view.last?.to;
    const onkeydown = (event) => {
      const step = STEPS[event.key];
      if (!step) return;
      event.preventDefault();
      cursor = squareAt((column + step[0] + 8) % 8, (row + step[1] + 8) % 8);
      begin({ from: begun.from });
    };
    const words = (...parts) => parts.filter(Boolean);
    return h('button', {
      key: square,
      'data-square': square,
      class: words((column + row) % 2 && 'dark', isLast && 'last', isTarget && 'target', isCheck && 'check', square === pending?.to && 'pending', held?.at && square === held.from && 'lifted').join(' '),
      'aria-label': words(square, letter && `${SIDES[side].toLowerCase()} ${NAMES[type]}`, isCheck && 'in check', isTarget && 'possible move').join(', '),
      'aria-pressed': square === begun.from && 'true',
      tabindex: square === cursor ? 0 : -1,
      onclick: () => press(square),
      onkeydown,
    }, column === 0 && h('i', { class: 'rank', 'data-name': square[1] }), row === 7 && h('i', { class: 'file', 'data-name': square[0] }), letter && picture(type, side));
  };

  const promotion = begun.to && h('div', { key: 'promotion', class: 'promotion card', role: 'group', 'aria-label': 'Promote to' },
    movesTo(begun.to).reverse().map((move) =>
      h('button', { 'data-promotion': move.promotion, 'aria-label': NAMES[move.promotion], onclick: () => finish(move) }, picture(move.promotion, me))));

  const dragged = held?.at && h('div', { key: 'dragged', class: 'dragged', style: `left: ${held.at[0] * 12.5}%; top: ${held.at[1] * 12.5}%` },
    picture(pieces.get(held.from).toLowerCase(), me));

  const player = (side) => h('p', { class: 'player' }, picture('k', side), h('b', null, names[side]), h('span', { class: 'unseen' }, SIDES[side]));
  const news = [
    view.last && `${SIDES[1 - mover]} played ${view.moves.at(-1)}.`,
    !end && (view.isCheck || view.offer === null) && `${SIDES[mover]} ${view.isCheck ? 'is in check' : 'to move'}.`,
    !end && view.offer !== null && (view.offer === seat ? 'You have offered a draw.' : `${SIDES[view.offer]} offers a draw.`),
  ];

  return h('div', { class: 'chess', onkeydown: ({ key }) => void (key === 'Escape' && begin({})) },
    h('div', { class: 'board', role: 'group', 'aria-label': 'Board', ...dragging }, Array.from({ length: 64 }, (_, at) => cell(at % 8, at >> 3)), dragged, promotion),
    h('div', { class: 'panel' },
      h('div', { class: 'players' }, player(0), player(1)),
      h('p', { class: 'news', role: 'status' }, news.filter(Boolean).join(' ')),
      h('div', { class: 'draws' }, optional.map((choice) => h('button', { key: choice.draw, onclick: () => choose(choice) }, DRAWS[choice.draw]))),
      // The reversed direction keeps the last move in view.
      h('div', { class: 'moves', role: 'group', 'aria-label': 'Moves', tabindex: 0 },
        h('p', null, view.moves.map((san, at) => (at % 2 ? `${san} ` : `${at / 2 + 1}.\u00a0${san} `)).join('')))));
}

export const css = `
.chess { --side: min(100vw, 100vh - 6rem); display: flex; flex-direction: column; align-items: center; gap: .3rem; height: 100vh; font-size: .9rem; }
.panel { flex: 1; display: flex; flex-direction: column; gap: .2rem; width: 100%; min-height: 0; }
.players { display: flex; justify-content: center; gap: .2rem 1rem; }
.moves { display: flex; flex-direction: column-reverse; min-height: 0; overflow: auto; color: var(--soft); }
.chess p { margin: 0; }
.chess svg { stroke: #111; stroke-width: 1.5; stroke-linecap: round; stroke-linejoin: round; }
.White { fill: #fff; }
.Black { fill: #3a3a3a; }
.chess path + path { fill: none; }
.Black path + path { stroke: #ddd; }
.player { display: flex; align-items: center; gap: .5rem; min-width: 0; white-space: nowrap; }
.player b { overflow: hidden; text-overflow: ellipsis; }
.player svg { flex: none; width: 1.3rem; border-radius: .3rem; background: #eedcb8; }
.board { flex: none; position: relative; display: grid; grid-template-columns: repeat(8, minmax(0, 1fr)); width: var(--side); overflow: hidden; border-radius: .4rem; user-select: none; touch-action: none; }
.board > button { position: relative; min-height: 0; aspect-ratio: 1; padding: 0; border: 0; border-radius: 0; background: #eedcb8; color: #2b1d0e; }
.board > .dark { background-color: #b08860; }
.board > .last { box-shadow: inset 0 0 0 4rem #f5e03c66; }
.board > [aria-pressed] { box-shadow: inset 0 0 0 4rem #1c6b3c80; }
.board > .check { background-image: radial-gradient(#f00 20%, transparent 75%); }
.board > :focus-visible { outline: 3px solid #1238c9; outline-offset: -3px; }
.board > button svg { position: absolute; inset: 0; }
.pending svg { opacity: .55; }
.lifted svg { opacity: .25; }
.dragged { position: absolute; width: 14%; transform: translate(-50%, -50%); pointer-events: none; }
.board i { position: absolute; font: 600 .6rem/1 system-ui; }
.board i::before { content: attr(data-name); }
.rank { top: 2px; left: 2px; }
.file { right: 2px; bottom: 2px; }
.target::after { content: ''; position: absolute; inset: 35%; border-radius: 50%; background: #14552e99; }
.target:has(svg)::after { inset: 0; border: 4px solid #14552eb3; background: none; }
.promotion { position: absolute; top: 50%; left: 50%; display: flex; gap: .4rem; padding: .5rem; translate: -50% -50%; box-shadow: 0 0 0 30rem #0006; }
.promotion button { width: 3.75rem; padding: .2rem; background: #eedcb8; line-height: 0; }
.news { text-align: center; }
.draws { display: flex; flex-wrap: wrap; justify-content: center; gap: .5rem; }
.draws button { min-height: 2rem; padding-block: 0; }
@media (min-aspect-ratio: 5/4) {
  .chess { --side: min(100vh, 100vw - 12rem); flex-direction: row; align-items: start; justify-content: center; gap: 1rem; }
  .panel { gap: .75rem; max-width: 16rem; min-width: 0; max-height: var(--side); }
  .players { flex-direction: column; }
  .news { text-align: left; }
  .draws { justify-content: start; }
}`;
