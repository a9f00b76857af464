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

/** @type {Record<'en' | 'zh', (name: string) => string>} */
const STOPPED = {
  en: name => `${name} has left, and this game cannot go on without them.`,
  zh: name => `${name} 已离开，游戏无法继续。`,
}
const NOTICE_STYLE = {
  position: 'fixed',
  inset: '0 0 auto',
  zIndex: 2 ** 31 - 1,
  margin: 0,
  padding: 12,
  background: '#222',
  color: '#fff',
  font: '16px system-ui',
  textAlign: 'center',
}

/** Its effect runs after those of the board. @param {{ seat: Seat, Board: import('react').ComponentType<any>, props: object, notice?: string }} props */
function Mounted({ seat, Board, props, notice }) {
  const [, setMounted] = useState(false)
  useEffect(() => {
    seat.sender.isMounting = false
    // boardgame.io's client renders again too, and some boards read their refs only then.
    setMounted(true)
  }, [seat])
  return createElement(
    'div',
    { className: 'bgio-client' },
    createElement(Board, props),
    notice && createElement('p', { role: 'status', style: NOTICE_STYLE }, notice),
  )
}

/** @param {import('react').ComponentType<any>} Board @param {{ game?: Game<any, any> }} [options] */
export function toLook(Board, { game } = {}) {
  const predict = predictorOf(game)
  /** @type {Connection} */
  let current = {}
  /** @type {{ element: Element, isOwn: boolean, root: import('react-dom/client').Root }} */
  let mounted
  /** @type {{ key: string, seat: Seat, props?: object, notice?: string } | undefined} */
  let shown

  function draw() {
    if (!current.table || !shown) return
    const { key, seat, notice, props: before } = shown
    const props = (shown.props = seat.propsOf(current.table))
    if (props !== before) mounted.root.render(createElement(Mounted, { key, seat, Board, props, notice }))
  }

  return (
    /** @type {any} */ {
      view,
      seat,
      names,
      absent,
      end,
      forms,
      optionalForms = [],
      isConnected = true,
      language,
      choose,
      postBattleChat,
      sendPostBattleChat,
    },
  ) => {
    if (!mounted) {
      // page.js has marked it in the project's own index.html.
      const given = document.querySelector('[data-board]')
      const element = given ?? document.createElement('div')
      mounted = { element, isOwn: !given, root: createRoot(element) }
    }
    // A player's view is empty until all are ready.
    if (view?.ctx) {
      const table = {
        view,
        seat: seat === 'spectator' ? undefined : seat,
        names,
        absent,
        isOver: end !== null,
        isConnected,
        postBattleChat,
      }
      const send = [...forms, ...optionalForms].some(takesActions) ? choose : undefined
      current = {
        table,
        send,
        isOptional: forms.length === 0,
        say: optionalForms.every(takesActions) ? undefined : choose,
        sayAfter: sendPostBattleChat,
      }
      const key = `${view.matchID} ${seat}`
      if (shown?.key !== key) shown = { key, seat: new Seat(view.actions, () => (shown?.key === key ? current : {}), predict, draw) }
      const notice = view.stoppedBy && STOPPED[language === 'zh' ? 'zh' : 'en'](names[view.stoppedBy])
      if (notice !== shown.notice) Object.assign(shown, { notice, props: undefined })
      draw()
      shown.seat.sender.flush()
    } else {
      ;[current, shown] = [{}, undefined]
      mounted.root.render(view?.isHidden ? createElement('p', null, HIDDEN[language === 'zh' ? 'zh' : 'en']) : null)
    }
    return mounted.isOwn ? mounted.element : undefined
  }
}
