// Gives boardgame.io's `random` plugin a cryptographic generator.
//
// With its own, Alea, a few numbers that a game shows reveal all of its dice and shuffles. Here each number is a function
// of the seed and of a counter in the plugin's data, so a stored state draws the same numbers on every node.

import { InitializeGame } from 'boardgame.io/internal'

/** Marks the seeds that use this generator. A game's own seed keeps Alea, and so the numbers that its author expects. */
const PREFIX = 'chacha20:'
/** "expand 32-byte k" */
const CONSTANTS = [0x61707865, 0x3320646e, 0x79622d32, 0x6b206574]

/** @param {Int32Array} x @param {number} a @param {number} b @param {number} d @param {number} bits */
function mix(x, a, b, d, bits) {
  x[a] += x[b]
  const word = x[d] ^ x[a]
  x[d] = (word << bits) | (word >>> (32 - bits))
}

/** Returns a block of ChaCha20's key stream (RFC 8439), with a nonce of zero. @param {string} key In hexadecimal. @param {number} counter */
export function block(key, counter) {
  const words = Array.from({ length: 8 }, (_, at) => Number.parseInt(key.slice(8 * at, 8 * at + 8), 16))
  const input = Int32Array.from([...CONSTANTS, ...words, counter, 0, 0, 0])
  const x = input.slice()
  for (let round = 0; round < 20; round++) {
    // Odd rounds take the diagonals.
    const shift = round % 2
    for (let a = 0; a < 4; a++) {
      const [b, c, d] = [4 + ((a + shift) % 4), 8 + ((a + 2 * shift) % 4), 12 + ((a + 3 * shift) % 4)]
      mix(x, a, b, d, 16)
      mix(x, c, d, b, 12)
      mix(x, a, b, d, 8)
      mix(x, c, d, b, 7)
    }
  }
  return Uint32Array.from(x, (word, at) => word + input[at])
}

/** @param {any} first The first argument of a game's function, in any version. */
const randomOf = ({ random }) => random?._private ?? random?._obj

/** Replaces the method from which all of the plugin's functions draw. */
function install() {
  /** @type {any} */
  let plugin
  InitializeGame({ game: { setup: first => void (plugin = Object.getPrototypeOf(randomOf(first) ?? {})) } })
  const alea = plugin?._random
  if (typeof alea !== 'function') throw new Error('this version of boardgame.io is not supported: install 0.39 to 0.50')
  /** @type {{ name: string, words?: Uint32Array }} */
  let last = { name: '' }
  /** @this {{ state: { seed: unknown, drawn?: number }, used: boolean }} */
  plugin._random = function () {
    const { seed, drawn = 0 } = this.state
    if (typeof seed !== 'string' || !seed.startsWith(PREFIX)) return alea.call(this)
    this.used = true
    this.state = { seed, drawn: drawn + 1 }
    const name = `${seed} ${drawn >>> 4}`
    const words = (last.name === name && last.words) || block(seed.slice(PREFIX.length), drawn >>> 4)
    last = { name, words }
    return words[drawn % 16] / 2 ** 32
  }
}

install()

/** Returns a seed for one battle. */
export const secretSeed = () =>
  PREFIX + Array.from(crypto.getRandomValues(new Uint8Array(32)), byte => byte.toString(16).padStart(2, '0')).join('')
