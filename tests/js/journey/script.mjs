// A journey as text: one step per line, as an action and its arguments. `#` starts a comment.

/** @typedef {string[]} Step */

/**
 * @param {string} text
 * @param {string[]} [actions] the known ones
 * @returns {Step[]}
 */
export function parse(text, actions) {
  const lines = text.split(/[\n;]/).map(line => line.replace(/#.*/, '').trim())
  const steps = lines.filter(Boolean).map(line => line.split(/\s+/))
  const unknown = steps.find(([action]) => actions?.includes(action) === false)
  if (unknown) throw new Error(`unknown action: ${unknown.join(' ')}`)
  return steps
}

/** @param {Step[]} steps */
export const format = steps => steps.map(step => step.join(' ')).join('\n')
