// A `battleStep` as the events that it replaces, so that the rest of the client handles both forms alike.

/** @import { BattleStep, ClockSnapshot } from './protocol.js' */

/** Unpacks the steps of one socket. Their clocks build on those of the step before. */
export class StepReader {
  /** @type {ClockSnapshot[]} */
  #snapshots = []

  /** Returns the name and the arguments of each event that a step stands for. @param {BattleStep} step @returns {[string, any[]][]} */
  eventsOf({ messages, clocks, timestamp = 0 }) {
    /** @type {[string, any[]][]} */
    const events = messages.map(message => ['battleEvent', [message]])
    if (!clocks) return events
    this.#snapshots = clocks.map((clock, seat) => {
      const { playerId, config } = this.#snapshots[seat] ?? {}
      return { timestamp, playerId, config, hasActiveAnimations: false, ...clock, lastUpdateTime: timestamp }
    })
    // A listener may change what it gets.
    return [...events, ['timerSnapshot', [{ snapshots: this.#snapshots.map(it => ({ ...it, config: { ...it.config } })) }]]]
  }
}
