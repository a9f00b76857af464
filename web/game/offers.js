// What a player is offered: the move, and the choices that they may make but need not.

import { hasOwn, isObject, same } from './json.js'

/** @import { Schema } from './form.js' */
/** @import { Json } from './json.js' */

/** @typedef {{choices: Json[], forms: Schema[], optional: Json[], optionalForms: Schema[]}} Offers */

/** Splits what the rules offer into listed choices and the schemas of forms. @param {Json[]} offered */
function split(offered) {
  const isForm = (/** @type {Json} */ entry) => isObject(entry) && String(Object.keys(entry)) === '$form'
  return {
    choices: offered.filter(entry => !isForm(entry)),
    forms: offered.filter(isForm).map(entry => /** @type {Schema} */ (/** @type {any} */ (entry).$form)),
  }
}

/** @param {Json[]} moves From the rules' `choices`. @param {Json[]} others From their `optional`. @returns {Offers} */
export function offersOf(moves, others) {
  const { choices: optional, forms: optionalForms } = split(others)
  return { ...split(moves), optional, optionalForms }
}

/** Whether a value is meant for a form. Limits are left to the server, which explains them. @param {Schema} schema @param {Json} value @returns {boolean} */
function hasShape(schema, value) {
  const { type, items = {}, properties = {}, required = [] } = schema
  if (schema.const !== undefined) return same(schema.const, value)
  if (schema.enum) return schema.enum.some(option => same(option, value))
  if (type === 'array') return Array.isArray(value) && value.every(item => hasShape(items, item))
  if (type !== 'object') return type === undefined || typeof value === (type === 'integer' ? 'number' : type)
  return (
    isObject(value) &&
    required.every(key => hasOwn(value, key)) &&
    Object.entries(value).every(([key, part]) => hasOwn(properties, key) && hasShape(properties[key], part))
  )
}

/** Whether a value that a look has chosen is an optional choice. Listed choices come before forms, and moves first. @param {Offers} offers @param {Json} value */
export function isOptional({ choices, forms, optional, optionalForms }, value) {
  const isListed = (/** @type {Json[]} */ listed) => listed.some(choice => same(choice, value))
  const isAmong = (/** @type {Schema[]} */ schemas) => schemas.some(schema => hasShape(schema, value))
  return !isListed(choices) && (isListed(optional) || (!isAmong(forms) && isAmong(optionalForms)))
}
