// Says why the page did not start. It is a classic script, so that it runs where the others cannot.

addEventListener(
  'error',
  event => {
    const text = document.getElementById('pause-text')
    if (!text || text.hasAttribute('data-say') || !(event.message || event.target instanceof HTMLScriptElement)) return
    const cause = event.message
      ? ['Please update your browser.', '请更新浏览器。']
      : ['Please check your connection, and reload.', '请检查网络后刷新。']
    text.textContent = `This page could not start. ${cause[0]} 页面无法启动。${cause[1]} ${event.message || ''}`
  },
  true,
)
