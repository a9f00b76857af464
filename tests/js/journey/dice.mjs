// Random decisions that follow from a seed.

export class Dice {
  #state

  /** @param {number} seed */
  constructor(seed) {
    this.#state = seed >>> 0
  }

  /** Mulberry32. */
  next() {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(this.#state ^ (this.#state >>> 15), this.#state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }

  /** @param {number} probability */
  chance(probability) {
    return this.next() < probability
  }

  /** @template T @param {T[]} list */
  pick(list) {
    return list[Math.floor(this.next() * list.length)]
  }

  /** Different items in random order. @template T @param {T[]} list @param {number} count */
  some(list, count) {
    const rest = [...list]
    return Array.from({ length: count }, () => rest.splice(Math.floor(this.next() * rest.length), 1)[0])
  }

  /** @template T @param {[number, T][]} options weights and values */
  weighted(options) {
    let rest = this.next() * options.reduce((sum, [weight]) => sum + weight, 0)
    return options.find(([weight]) => (rest -= weight) < 0)[1]
  }

  /**
   * Returns the lines of scenes as steps, with a few dropped and with interruptions between them.
   * @template {{lines: string[]}} Scene
   * @param {Iterable<Scene>} scenes
   * @param {(scene: Scene) => [string[], string[]?]} interruption its first steps, and those that follow a little later
   * @param {string[]} [script] the steps so far
   */
  interleave(scenes, interruption, script = []) {
    /** @type {string[][]} */
    let postponed = []
    for (const scene of scenes) {
      for (const line of scene.lines) {
        if (this.chance(0.97)) script.push(line)
        const due = postponed.filter(() => this.chance(0.5))
        postponed = postponed.filter(later => !due.includes(later))
        script.push(...due.flat())
        if (!this.chance(0.3)) continue
        const [now, later] = interruption(scene)
        script.push(...now)
        if (later) postponed.push(later)
      }
    }
    return script.map(line => line.trim().split(' '))
  }
}
