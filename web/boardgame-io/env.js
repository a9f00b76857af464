// Resolves the references in `.env` files, as react-scripts and Vite do.

/** Any other variable may be a secret of the game's server. */
const PUBLIC_VARIABLE = /^(REACT_APP|VITE|NEXT_PUBLIC)_/
/** `\$`, `$NAME`, or a name in braces with an optional default, which may have references of its own. */
const REFERENCE = /\\\$|\$([a-z_]\w*)|\$\{(\w+)(?:(:?-)((?:[^{}]|\{[^{}]*\})*))?\}/gi

/**
 * Returns the variables that a browser may see.
 * @param {Record<string, string>} stored Those of the files.
 * @param {Record<string, string | undefined>} given Those of the environment, which take precedence and have no references.
 * @param {(text: string) => void} warn
 */
export function publicVariables(stored, given, warn) {
  /** @param {string} name @param {string[]} users The variables whose references have led here. @returns {string | undefined} */
  function read(name, users) {
    if (Object.hasOwn(given, name)) return given[name]
    return Object.hasOwn(stored, name) && !users.includes(name) ? expanded(stored[name], [...users, name]) : undefined
  }
  /** @param {string} text @param {string[]} users @returns {string} */
  const expanded = (text, users) =>
    text.replace(REFERENCE, (_, bare, braced, operator, fallback) => {
      const name = bare ?? braced
      if (!name) return '$'
      const value = read(name, users)
      if (operator && (value === undefined || (value === '' && operator === ':-'))) return expanded(fallback, users)
      if (value === undefined) warn(`${users.at(-1)} refers to ${name}, which has no value. Set it in a .env file or the environment.`)
      return value ?? ''
    })
  const names = Object.keys({ ...stored, ...given }).filter(name => PUBLIC_VARIABLE.test(name))
  return Object.fromEntries(names.map(name => [name, read(name, [])]))
}
