// Faults of the server that the table journeys count instead of failing. Delete an entry with its fix: the check of
// that name then demands the right behaviour.

/** @type {Record<string, string>} */
export const KNOWN_FAULTS = {
  'erasure-aborts': 'An erasure aborts a battle that the others could continue.',
  'private-report-listed': 'The public list of reports has the battles of private rooms, and unlisted ones.',
  'late-seat-keeps-lobby': "A player who takes the seat of a backend's battle by connecting stays in their private room or queue.",
  'members-stale': 'During a battle, the npm client still lists a member who has left the private room.',
  'partners-split': 'A rematch rotates the seats, so that partners become opponents.',
}
