// Faults of the server that the table journeys count instead of failing. Delete an entry with its fix: the check of
// that name then demands the right behaviour.

/** @type {Record<string, string>} */
export const KNOWN_FAULTS = {
  'expelled-as-disconnect': 'A loss by a ban or an erasure has the reason `disconnect`.',
  'reason-forgotten': 'Some readers of a result get `finished` instead of the reason that the rules gave.',
}
