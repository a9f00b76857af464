// The error that ends a journey.

/** @typedef {'picture' | 'entitlement' | 'freedom' | 'ratings' | 'results' | 'protocol'} Invariant */

export class Finding extends Error {
  /**
   * @param {Invariant} invariant
   * @param {string} kind identifies the failed check, so that shrinking keeps to one fault
   * @param {string} text
   */
  constructor(invariant, kind, text) {
    super(`${invariant}/${kind}: ${text}`)
    this.kind = `${invariant}/${kind}`
  }
}
