// Arithmetic on measurements, and their output as Markdown tables.

/** @param {number} count */
export const range = count => [...Array(count).keys()]

/** @param {number[]} values */
export const sum = values => values.reduce((a, b) => a + b, 0)

/** By the nearest rank. @param {number[]} values @param {number} percent @returns {number} `NaN` without values. */
export const percentile = (values, percent) => values.toSorted((a, b) => a - b)[Math.ceil((percent * values.length) / 100) - 1] ?? NaN

/** @param {number} digits @param {...number} values */
export const fixed = (digits, ...values) => values.map(it => (Number.isFinite(it) ? it.toFixed(digits) : '-'))

/**
 * Prints a table's head, and returns a function that prints a row.
 * @param {string} title @param {string[]} columns @returns {(...cells: (string | number)[]) => void}
 */
export function table(title, columns) {
  const widths = columns.map(it => Math.max(it.length, 7))
  const row = (...cells) => console.log(`| ${cells.map((it, at) => String(it).padEnd(widths[at])).join(' | ')} |`)
  console.log(`${title}\n`)
  row(...columns)
  row(...widths.map(it => '-'.repeat(it)))
  return row
}
