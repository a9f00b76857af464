/** Error thrown when the server rejects a request or the client is closed. */
export class BattleError extends Error {
  name = 'BattleError'

  /**
   * @param {string} what The request that failed.
   * @param {string} code The machine-readable error code.
   * @param {string} [details]
   */
  constructor(what, code, details = '') {
    super(`${what}: ${[code, details].filter(Boolean).join(': ')}`)
    this.code = code
    this.details = details
  }
}

/** @param {unknown} error @param {string} code */
export const hasCode = (error, code) => error instanceof BattleError && error.code === code
