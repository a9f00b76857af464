// Finds the tables that a game computes on first use, as in `if (!odds) odds = new Odds()`. The bundle computes them as it loads,
// so they are module data, of which no match needs a copy.

/** @import { Node } from './syntax.js' */

import { bindingOf, contains, declarerOf, isFunction, textOf } from './syntax.js'

/** What may give another result later. */
const UNSTEADY = /^(random|Date|crypto|performance)$/

/** Returns the statement or expression that assigns to a variable only while it is unset. @param {Node} assignment @returns {Node | undefined} */
function guardOf(assignment) {
  if (/^(\?\?|\|\|)=$/.test(assignment.operator)) return assignment
  const statement = assignment.parent.parent.body?.length === 1 ? assignment.parent.parent : assignment.parent
  const guard = statement.parent
  if (assignment.operator !== '=' || guard.consequent !== statement || guard.alternate) return undefined
  const { name } = assignment.left
  return [`!${name}`, `${name} == null`, `${name} === null`, `${name} === void 0`].includes(textOf(guard.test)) ? guard : undefined
}

/**
 * Returns the code that initialises a variable, if doing so early changes nothing.
 * @param {Node} id Its declaration.
 * @param {Node[]} uses
 * @param {(id: Node) => boolean} isAssigned Whether a function assigns to a variable.
 * @returns {string | undefined}
 */
export function initialiserOf(id, uses, isAssigned) {
  const { init } = id.parent
  const [assignment, other] = uses.flatMap(({ parent, start }) =>
    parent.type === 'AssignmentExpression' && parent.start === start ? [parent] : [],
  )
  const guard = assignment?.left.name === id.name && !other && (!init || /^(null|void 0)$/.test(textOf(init))) && guardOf(assignment)
  if (!guard || textOf(assignment).includes('\n')) return undefined
  let getter = guard
  while (getter && !isFunction(getter)) getter = getter.parent
  const first = getter?.body.body?.[0] ?? getter?.body
  if (!first || !contains(first, guard) || (first.type === 'IfStatement' && first !== guard)) return undefined
  if (!uses.every(use => contains(getter, use))) return undefined
  // All that the value is computed from must be constant.
  const parts = new Set([assignment.right])
  for (const part of parts) {
    for (const node of id.file.nodes) {
      if (node.type !== 'Identifier' || !contains(part, node)) continue
      const used = bindingOf(node)
      if (UNSTEADY.test(node.name)) return undefined
      if (!used || contains(part, used)) continue
      if (isAssigned(used) || !contains(used.scope, id.scope)) return undefined
      parts.add(declarerOf(used))
    }
  }
  return textOf(assignment)
}
