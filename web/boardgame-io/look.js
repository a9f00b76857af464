// Shows a boardgame.io game's React board as a look.

/** @import { Game } from 'boardgame.io' */
/** @import { Connection } from './sender.js' */

import { createElement, useEffect, useState } from 'react'
import { createRoot } from 'react-dom/client'

import { predictorOf } from './predict.js'
import { Seat } from './props.js'
import { takesActions } from './sender.js'

const HIDDEN = {
  en: 'This game cannot be watched, because it would show the players’ secrets.',
  zh: '此游戏无法观战，因为观战会显示玩家的秘密信息。',
}

/** Its effect runs after those of the board. @param {{ seat: Seat, Board: import('react').ComponentType<any>, props: object }} props */
function Mounted({ seat, Board, props }) {
  const [, setMounted] = useState(false)
  useEffect(() => {
    seat.sender.isMounting = false
    // boardgame.io's client renders again too, and some boards read their refs only then.
    setMounted(true)
  }, [seat])
  return createElement('div', { className: 'bgio-client' }, createElement(Board, props))
}

/** @param {import('react').ComponentType<any>} Board @param {{ game?: Game<any, any> }} [options] */
export function toLook(Board, { game } = {}) {
  const predict = predictorOf(game)
  /** @type {Connection} */
  let current = {}
  /** @type {{ element: Element, isOwn: boolean, root: import('react-dom/client').Root }} */
  let mounted
  /** @type {{ key: string, seat: Seat, props?: object } | undefined} */
  let shown

  function draw() {
    if (!current.table || !shown) return
    const { key, seat, props: before } = shown
    const props = (shown.props = seat.propsOf(current.table))
    if (props !== before) mounted.root.render(createElement(Mounted, { key, seat, Board, props }))
  }

  return (/** @type {any} */ { view, seat, names, end, forms, optionalForms = [], isConnected = true, language, choose }) => {
    if (!mounted) {
      // page.js has marked it in the project's own index.html.
      const given = document.querySelector('[data-board]')
      const element = given ?? document.createElement('div')
      mounted = { element, isOwn: !given, root: createRoot(element) }
    }
    // A player's view is empty until all are ready.
    if (view?.ctx) {
      const table = { view, seat: seat === 'spectator' ? undefined : seat, names, isOver: end !== null, isConnected }
      const send = [...forms, ...optionalForms].some(takesActions) ? choose : undefined
      current = { table, send, isOptional: forms.length === 0, say: optionalForms.every(takesActions) ? undefined : choose }
      const key = `${view.matchID} ${seat}`
      if (shown?.key !== key) shown = { key, seat: new Seat(view.actions, () => (shown?.key === key ? current : {}), predict, draw) }
      draw()
      shown.seat.sender.flush()
    } else {
      ;[current, shown] = [{}, undefined]
      mounted.root.render(view?.isHidden ? createElement('p', null, HIDDEN[language === 'zh' ? 'zh' : 'en']) : null)
    }
    return mounted.isOwn ? mounted.element : undefined
  }
}
