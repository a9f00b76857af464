// The game of the table journeys. The server runs this file, and the journey's model imports it.
//
// In each round every player writes a word, and `win` wins. They take turns, except in the odd rounds of a live battle.

/** @typedef {{words: string[][], gone: number[], isLive: boolean}} Position */

/** The seats that have to write. @param {Position} position */
export function prompted({ words, gone, isLive }) {
  const seats = [...words.keys()].filter(seat => !gone.includes(seat))
  const round = Math.min(...seats.map(seat => words[seat].length))
  return seats.filter(seat => words[seat].length === round).slice(0, isLive && round % 2 === 1 ? undefined : 1)
}

/** @type {import('../../../../rules/rules.d.ts').TableRules<any, any>} */
export const rules = {
  start: (players, _, { settings, sides }) => ({
    ...settings,
    sides: sides ?? null,
    secrets: players.map(({ id }) => `secret of ${id}`),
    words: players.map(() => []),
    gone: [],
    waves: 0,
    random: Math.random(),
  }),
  choices: (state, seat) => (prompted(state).includes(seat) ? [{ $form: { type: 'string', maxLength: 20 } }] : []),
  optional: () => [{ wave: true }],
  suggest: ({ words }, seat) => [words[seat].length === 2 ? 'win' : 'pass'],
  choose(state, seat, word, tell) {
    if (word.wave) return void (state.waves += 1)
    state.words[seat].push(word)
    state.random = Math.random()
    const move = state.words.flat().length
    tell('all', 'WROTE', { move })
    state.secrets.forEach((secret, to) => tell(to, 'WHISPER', { move, secret }))
  },
  leave: (state, seat) => void state.gone.push(seat),
  end({ words, sides }) {
    const winner = words.findIndex(own => own.includes('win'))
    const isPartner = seat => sides.some(side => side.includes(seat) && side.includes(winner))
    const place = (_, seat) => (sides ? (isPartner(seat) ? 1 : 2) : 1 + ((seat + words.length - winner) % words.length))
    return winner >= 0 && { places: words.map(place), reason: 'said so' }
  },
  view: ({ words, waves, stake, pack, random, secrets }, viewer) => ({ words, waves, stake, pack, random, secret: secrets[viewer] ?? null }),
  save: state => state,
  load: saved => saved,
}
