/**
 * The web console in a real browser: it changes only what the user has asked for, and says what has
 * happened. Without Chromium, the tests are skipped.
 */

import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { KeyExplanation } from '../../src/requests/key-facts.ts'
import { Browser, NO_BROWSER } from '../support/browser.ts'
import { call } from '../support/http-client.ts'
import { kill, type LoneMember, startLoneMember } from '../support/lone-member.ts'
import { Processes, setPairs } from '../support/processes.ts'
import { RawClient } from '../support/raw-resp.ts'
import { skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(NO_BROWSER, suite('integration: console changes'))

const EDIT = '.head > .actions > .btn:first-child'
const SET_TTL = '.head > .actions > .btn:nth-last-of-type(2)'
const SAVE = '.head > .actions > .main'

let member: LoneMember
let browser: Browser
let proxy: Server
/** If set, the proxy calls it instead of passing on the response to a change. */
let spoil: ((response: ServerResponse) => void) | null = null
/** The proxy holds the response to a change until this promise is resolved. */
let held = Promise.resolve()
/** The proxy calls it with each response to a read, before it passes it on. */
let meddle: (response: IncomingMessage, path: string) => unknown = () => {}

const stored = async (key: string): Promise<string> => (await call(member.ports.http, `/v1/${key}`)).text
const text = async (selector: string): Promise<string> => (await browser.texts(selector)).join()
const appears = (selector: string): Promise<void> => browser.until(`document.querySelector('${selector}') !== null`)
const explained = async (key: string): Promise<KeyExplanation['value']> =>
  (JSON.parse((await call(member.ports.http, `/explain/${key}`)).text) as KeyExplanation).value

async function put(key: string, body: string, type = 'text/plain'): Promise<void> {
  await call(member.ports.http, `/v1/${key}`, { method: 'PUT', body, headers: { 'content-type': type } })
}

async function openKey(prefix: string, meddler: typeof meddle = () => {}): Promise<void> {
  meddle = meddler
  browser.agrees = true
  held = Promise.resolve()
  await browser.open('about:blank')
  await browser.open(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}/console#keys/${prefix}`)
  await browser.click('.list div')
  await appears('.value')
}

async function edit(value: string): Promise<void> {
  await browser.click(EDIT)
  await browser.type('textarea', value)
}

async function setTtl(ttl: string): Promise<void> {
  await browser.until('document.querySelector("dialog[open]") === null')
  await browser.click(SET_TTL)
  await appears('dialog[open]')
  await browser.type('[name=ttl]', ttl)
  await browser.press('Enter')
}

async function remove(): Promise<void> {
  await browser.until('document.querySelector("dialog[open]") === null')
  await browser.click('.head > .actions > .danger')
  await browser.click('dialog[open] .main')
}

/** Holds the responses to changes, and returns the function that releases them. */
function holdResponses(): () => void {
  const { promise, resolve } = Promise.withResolvers<void>()
  held = promise
  return resolve
}

/** Breaks the connection after the next change was executed, so that the browser repeats it. */
function cutOnce(): void {
  spoil = (response) => {
    spoil = null
    response.destroy()
  }
}

async function create(key: string, type: string, value: string): Promise<void> {
  await browser.click('.new')
  await appears('dialog[open]')
  await browser.type('[name=key]', key)
  await browser.evaluate(`document.querySelector('[name=type]').value = '${type}'`)
  await browser.type('[name=value]', value)
  await browser.click('dialog[open] .main')
}

async function fill(prefix: string, count: number): Promise<void> {
  const pairs = Object.fromEntries(Array.from({ length: count }, (_, i) => [prefix + i, i]))
  await setPairs(`http://127.0.0.1:${member.ports.http}`, pairs)
}

async function search(prefix: string): Promise<string[]> {
  return JSON.parse((await call(member.ports.http, `/search?prefix=${prefix}`)).text)
}

/** Opens the dialog of Delete all, and returns the label of its button. */
async function askToDeleteAll(): Promise<string> {
  await browser.click('.found > .danger')
  await appears('dialog[open] li')
  return text('dialog[open] .main')
}

/** Confirms the open dialog, and waits until the page shows the new list. */
async function confirmDeletion(keysLeft: number): Promise<void> {
  await browser.click('dialog[open] .main')
  await browser.until('document.querySelector("dialog[open]") === null')
  await browser.until(`document.querySelectorAll(".list div").length <= ${keysLeft}`)
}

test.before(async () => {
  member = await startLoneMember()
  browser = await Browser.start()
  proxy = createServer((incoming, outgoing) => {
    const { method, url: path, headers } = incoming
    const forwarded = request({ host: '127.0.0.1', port: member.ports.http, method, path, headers }, (response) => {
      if (spoil === null || method === 'GET') {
        const pass = (): unknown => response.pipe(outgoing.writeHead(response.statusCode as number, response.headers))
        void Promise.resolve(method === 'GET' ? meddle(response, path as string) : held).then(pass)
      } else {
        response.resume()
        spoil(outgoing)
      }
    })
    incoming.pipe(forwarded).on('error', () => outgoing.destroy())
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
})

test.after(async () => {
  await browser?.close()
  proxy?.close()
  await kill(member)
})

test('a login prompt outlasts every timeout, also after the password has changed', async () => {
  const own = await Browser.start()
  let closed = await startLoneMember({ env: { JACKDAW_PASSWORD: 'first' } })
  const { http } = closed.ports
  try {
    const prompts = await own.holdLogins()
    await own.prepare(`window.limits = []
      AbortSignal.timeout = () => limits[limits.push(new AbortController()) - 1].signal
      const realFetch = fetch
      window.fetch = (...parts) => (window.latest = realFetch(...parts))`)
    await own.open(`http://127.0.0.1:${http}/console`)
    const logInLate = async (count: number, password: string): Promise<void> => {
      await until(() => prompts.length === count)
      await own.evaluate('limits.forEach((limit) => limit.abort())')
      assert.is(await own.evaluate('Promise.race([latest, "waiting"]).catch(String)'), 'waiting')
      await prompts.at(-1)?.('default', password)
      await own.until('document.querySelector("h1")?.innerText === "Every key is served."')
      assert.is(prompts.length, count)
    }
    await logInLate(1, 'first')
    await kill(closed)
    await own.until('document.querySelector("h1").innerText.startsWith("No connection")')
    closed = await startLoneMember({ env: { JACKDAW_PASSWORD: 'second' }, options: { 'http-port': http } })
    await logInLate(2, 'second')
  } finally {
    await own.close()
    await kill(closed)
  }
})

test('the overview returns after a cancelled login prompt and a later login', async () => {
  const own = await Browser.start()
  const closed = await startLoneMember({ env: { JACKDAW_PASSWORD: 'secret' } })
  try {
    const prompts = await own.holdLogins()
    await own.open(`http://127.0.0.1:${closed.ports.http}/console`)
    await until(() => prompts.length === 1)
    await prompts[0]?.()
    await own.until('document.querySelector("h1")?.innerText === "This page requires a login."')
    await own.click('a[href="#keys"]')
    await until(() => prompts.length === 2)
    await prompts[1]?.('default', 'secret')
    await own.click('a[href="#overview"]')
    await own.until('document.querySelector("h1")?.innerText === "Every key is served."')
  } finally {
    await own.close()
    await kill(closed)
  }
})

test('Save keeps the white space of JSON', async () => {
  for (const json of [JSON.stringify(Array(4000).fill({ a: 1, b: 2 })), '{ "a":\t[1,\n 2] }']) {
    await put('json', json, 'application/json')
    await openKey('json')
    await browser.click(EDIT)
    await browser.click(SAVE)
    await appears('.tree')
    assert.ok((await stored('json')) === json)
  }
})

test('Save keeps JSON as JSON, also a string or an object that HTTP would store as text', async () => {
  for (const json of ['"hello"', '{"$base64":"aGk="}']) {
    await put('typed', '[]', 'application/json')
    await openKey('typed')
    await edit(json)
    await browser.click(SAVE)
    await until(async () => (await stored('typed')) !== '[]')
    assert.equal([await stored('typed'), (await explained('typed'))?.type], [json, 'json'])
  }
})

test('Save keeps the type of the value that it has shown, if the key changed while it was opened', async () => {
  await put('retyped', 'text')
  await openKey(
    'retyped',
    (_, path) => path.startsWith('/console/explain') && put('retyped', '[1]', 'application/json'),
  )
  meddle = () => {}
  await edit('[2]')
  await browser.click(SAVE)
  await until(async () => (await stored('retyped')) === '[2]')
  assert.is((await explained('retyped'))?.type, 'json')
})

test('behind a proxy that removes entity tags, Save overwrites no newer value', async () => {
  await put('proxied', 'old')
  // Envoy does this when it compresses a response.
  await openKey('proxied', ({ headers }) => headers['cache-control']?.includes('no-transform') || delete headers.etag)
  await edit('mine')
  await put('proxied', 'newer')
  await browser.click(SAVE)
  await appears('[role=alert], .value pre')
  assert.is(await stored('proxied'), 'newer')
  await openKey('proxied', ({ headers }) => delete headers.etag)
  assert.match(await text('.head > .actions > .dim'), 'Not editable: a proxy has removed its ETag.')
})

test('a change that fails after Back has closed its dialog is reported', async () => {
  await put('away:1', 'value')
  await openKey('away')
  await browser.evaluate('location.hash = "#keys/away:"')
  await browser.until('document.querySelector(".found code")?.innerText === "away:"')
  await askToDeleteAll()
  const response = new Promise<ServerResponse>((resolve) => {
    spoil = resolve
  })
  await browser.click('dialog[open] .main')
  const pending = await response
  spoil = null
  await browser.evaluate('history.back()')
  await browser.until('document.querySelector("dialog[open]") === null')
  pending.writeHead(503).end()
  await until(() => /^Delete 1 key: .*503/.test(browser.alerts.join()), 'the alert')
})

test('a change whose response is lost has an unknown outcome', async () => {
  const save = async (): Promise<void> => {
    await edit('new')
    await browser.click(SAVE)
  }
  const cut = (response: ServerResponse): void =>
    void response.socket?.end('HTTP/1.1 2\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n')
  const gateway = (response: ServerResponse): void => void response.writeHead(503).end()
  for (spoil of [cut, gateway]) {
    for (const change of [save, () => setTtl('1h'), remove]) {
      await put('lost', 'old')
      await openKey('lost')
      await change()
      await appears('[role=alert]')
      assert.match(await text('[role=alert]'), /^The outcome is unknown.*Reload the key$/)
    }
  }
  await browser.click('.new')
  await appears('dialog[open]')
  await browser.type('[name=key]', 'lost')
  await browser.press('Enter')
  await browser.until('document.querySelector("dialog[open] .bad").innerText !== ""')
  spoil = null
  assert.match(await text('dialog[open] .bad'), 'The outcome is unknown')
})

test('a write that the browser repeats is no conflict, in whichever form the member stores it', async () => {
  // Chromium repeats a request only if it has used the connection before.
  const savedOrUnknown = /^$|^The outcome is unknown/
  for (const [i, [json, expected]] of (
    [
      ['[1]\n', '[1]'],
      [' "\\u0061"', '"\\u0061"'],
    ] as const
  ).entries()) {
    await put('twice', '[]', 'application/json')
    await openKey('twice')
    await edit(json)
    cutOnce()
    await browser.click(SAVE)
    await appears('[role=alert], .value pre, .tree')
    assert.match(await text('[role=alert]'), savedOrUnknown)
    assert.equal([await stored('twice'), spoil], [expected, null])
    cutOnce()
    await create(`again:${i}`, 'application/json', json)
    await browser.until('document.querySelector("dialog[open] .bad")?.innerText !== ""')
    assert.match(await text('dialog[open] .bad'), savedOrUnknown)
    assert.equal([await stored(`again:${i}`), spoil], [expected, null])
  }
})

test('New key does not claim a key that had the same value before', async () => {
  await put('same', 'value')
  await openKey('same')
  await create('same', 'text/plain', 'value')
  await browser.until('document.querySelector("dialog[open] .bad")?.innerText !== ""')
  assert.is(await text('dialog[open] .bad'), 'This key already exists.')
})

test('New key does not claim a key that gets the same value and an expiry after its check', async () => {
  await put('raced', 'value')
  await openKey('raced')
  meddle = (_, path) => path.startsWith('/console/explain') && put('raced:new?ttl=1h', 'value')
  await create('raced:new', 'text/plain', 'value')
  await browser.until('document.querySelector("dialog[open] .bad")?.innerText !== ""')
  assert.is(await text('dialog[open] .bad'), 'This key already exists.')
})

test('text that is typed during a Save stays in the editor, and can be saved next', async () => {
  await put('slow', 'old')
  await openKey('slow')
  await edit('new')
  const release = holdResponses()
  await browser.click(SAVE)
  await until(async () => (await stored('slow')) === 'new')
  const label = await text(SAVE)
  await browser.type('textarea', 'newer')
  release()
  await browser.until(`document.querySelector('.value pre, ${SAVE}:enabled') && document.querySelector('.facts')`)
  assert.equal([label, await browser.evaluate('document.querySelector("textarea")?.value')], ['Saving…', 'newer'])
  await browser.click(SAVE)
  await appears('[role=alert], .value pre')
  assert.equal(await browser.texts('[role=alert], .value pre'), ['newer'])
})

test('a dialog stays open and takes no text until its change has ended', async () => {
  await put('patient', 'value')
  await openKey('patient')
  const release = holdResponses()
  await create('patient:new', 'text/plain', 'sent')
  await until(async () => (await stored('patient:new')) === 'sent')
  await browser.type('[name=value]', 'not sent')
  await browser.press('Escape')
  await appears('dialog[open]')
  const value = await browser.evaluate('document.querySelector("[name=value]").value')
  assert.equal([value, await text('dialog[open] [role=status]')], ['sent', 'Saving.'])
  release()
  await browser.until('document.querySelector(".value pre")?.innerText === "sent"')
})

test('Delete all counts when it asks, deletes only those keys, and reports their number', async () => {
  await put('s:first', 'value')
  await openKey('s:')
  await put('s:second', 'value')
  const label = await askToDeleteAll()
  await fill('s:late:', 1500)
  await browser.click('dialog[open] .main')
  await browser.until('!document.querySelector("dialog[open], .value")')
  assert.equal([label, (await search('s:')).length], ['Delete 2 keys', 1500])
  await browser.until('document.querySelector(".found").innerText.startsWith("Deleted 2 keys. 1,500 keys")')

  assert.is(await askToDeleteAll(), 'Delete 1,500 keys')
  await appears('dialog[open] .main:disabled')
  await put('s:latest', 'value')
  await browser.type('dialog[open] input', 's:')
  await confirmDeletion(1)
  assert.equal(await search('s:'), ['s:latest'])
})

test('Delete all says "more than" if the keys are too many to list, and deletes them all', async () => {
  for (const part of 'ab') await fill(`many:${part}`, 5250)
  await openKey('many:')
  assert.is(await askToDeleteAll(), 'Delete more than 10,000 keys')
  await browser.type('dialog[open] input', 'many:')
  await confirmDeletion(0)
  assert.match(await text('.found'), 'Deleted 10,500 keys.')
})

test('keys that look like other paths are opened, saved and deleted', async () => {
  for (const key of ['ping', 'readiness', '.', '..', '+&#%']) {
    await setPairs(`http://127.0.0.1:${member.ports.http}`, { [key]: 'old' })
    const value = async (): Promise<unknown> =>
      JSON.parse((await call(member.ports.http, '/get', { body: JSON.stringify([key]) })).text)[key]
    await openKey(encodeURIComponent(key))
    assert.is(await text('.value'), 'old')
    await edit('new')
    await browser.click(SAVE)
    await appears('.value pre')
    assert.is(await value(), 'new')
    await remove()
    await until(async () => (await value()) === undefined)
  }
})

test('a click on the selected key loads it again, and Enter in the search also the list', async () => {
  await put('fresh', 'old')
  await openKey('fresh')
  await put('fresh', 'new')
  await browser.click('.list div')
  await browser.until('document.querySelector(".value pre")?.innerText === "new"')
  await call(member.ports.http, '/v1/fresh', { method: 'DELETE' })
  await put('fresh:other', 'value')
  await browser.click('[type=search]')
  await browser.press('Enter')
  await appears('.absent')
  await browser.until('document.querySelector(".list code").innerText === "fresh:other"')
  assert.not.match(await text('header'), 'Live')
})

test('all of the first 64 KiB of JSON are shown, wherever it is cut off', async () => {
  const items = Array.from({ length: 9000 }, (_, id) => ({ id }))
  await put('cut:1', JSON.stringify({ ok: true, items }), 'application/json')
  await openKey('cut:1')
  assert.match(await text('.value'), /ok: true\s+items: \[\d{4}\].*id: 99\s/s)
  await put('cut:2', JSON.stringify({ ok: true, text: 'x'.repeat(70_000) }), 'application/json')
  await openKey('cut:2')
  assert.match(await text('.value'), /ok: true\s+"text":"x{65517}…/)
})

test('typing replaces the offered TTL, and an invalid one can be corrected', async () => {
  await put('ttl', 'value')
  await openKey('ttl')
  await browser.click(SET_TTL)
  await appears('dialog[open]')
  await browser.press('x')
  assert.is(await browser.evaluate('document.querySelector("[name=ttl]").value'), 'x')
  await browser.press('Enter')
  await browser.until('/ttl must be/.test(document.body.innerText)')
  assert.match(await text('dialog[open]'), 'ttl must be')
})

test('Back returns to the search and the selected key', async () => {
  await put('a', 'value')
  await put(encodeURIComponent('b?key=back'), 'found')
  await openKey('a')
  await browser.click('.seg button:last-child')
  await browser.type('[type=search]', '?key=back')
  await browser.until('document.querySelector(".list code")?.innerText === "b?key=back"')
  await browser.click('.list div')
  await browser.click('a[href="#top"]')
  await appears('.two')
  await browser.evaluate('history.back()')
  await browser.until('document.querySelector(".value pre")?.innerText === "found"')
  assert.match(await text('.found'), '1 key ending with ?key=back')
})

test('a key that has changed since it was opened gets a TTL, and is deleted', async () => {
  await put('counter', '1')
  await openKey('counter')
  await put('counter', '2')
  await setTtl('1h')
  await browser.until('document.querySelector("[role=alert]") || document.querySelector(".value").innerText === "2"')
  assert.type((await explained('counter'))?.expiresInMs, 'number')
  await put('counter', '3')
  await remove()
  await browser.until('document.querySelector("[role=alert]") || !document.querySelector(".value")')
  assert.is(await explained('counter'), null)
})

test('names that differ only in white space look different', async () => {
  const names = ['w:a  b', 'w:a b', 'w:a b ', 'w:a\u00a0b']
  const pairs = Object.fromEntries(names.map((name) => [name, { 'x ': 'a  b' }]))
  await setPairs(`http://127.0.0.1:${member.ports.http}`, pairs)
  await openKey('w:')
  const shown = ['"w:a  b"', 'w:a b', '"w:a b "', '"w:a\\u00a0b"']
  assert.equal(await browser.texts('.list code'), shown)
  assert.equal(await browser.texts('.keyname, .tree li'), ['"w:a  b"', '"x ": "a  b"'])
  await browser.click('.head > .actions > .danger')
  assert.equal(await browser.texts('dialog[open] .mono'), ['"w:a  b"'])
  await browser.press('Escape')
  await askToDeleteAll()
  assert.equal(await browser.texts('dialog[open] li'), shown)
})

test('the list and the panel agree about a new TTL, and about an expiry', async () => {
  await put('brief', 'value')
  await openKey('brief')
  await setTtl('84h')
  await browser.until('document.querySelector(".facts").innerText.includes("in 3 days")')
  assert.is(await text('.list .num'), '3 days')
  assert.match(await text('.facts'), /at \d{4}-\d\d-\d\d [\d:]+ UTC/)
  await setTtl('1s')
  await appears('.absent')
  assert.equal(await browser.texts('.list .num, .value, .head .actions'), ['gone'])
})

test('Edit takes the keyboard, and a draft is discarded only after a question', async () => {
  await put('draft:1', 'one')
  await put('draft:2', 'two')
  await openKey('draft:')
  browser.questions.length = 0
  await browser.click(EDIT)
  await browser.until('document.activeElement.matches("textarea")')
  await browser.press('1')
  browser.agrees = false
  for (const [i, selector] of ['.list div:last-child', 'a[href="#top"]'].entries()) {
    await browser.click(selector)
    await until(() => browser.questions.length === i + 1)
  }
  await browser.until('location.hash === "#keys/draft%3A?key=draft%3A1"')
  assert.match((await browser.evaluate('document.querySelector("textarea").value')) as string, /^(1one|one1)$/)
  browser.agrees = true
  await browser.click('.list div:last-child')
  await browser.until('document.querySelector(".value pre")?.innerText === "two"')
  await browser.click('a[href="#top"]')
  await browser.until('document.querySelector(".list") === null')
  assert.is(browser.questions.length, 3)
})

test('the second click of a double click does not reach the button that has appeared', async () => {
  await put('double', 'value')
  await openKey('double')
  await browser.evaluate(
    'document.querySelector(".head .danger").dispatchEvent(new MouseEvent("click", { detail: 2, bubbles: true }))',
  )
  assert.equal(await browser.texts('dialog[open]'), [])
})

test('a value of 64 KiB can be edited, and other values say why not', async () => {
  for (const [value, expected] of [
    ['x'.repeat(65_536), /^Edit/],
    ['x'.repeat(65_537), /over 64 KiB/],
    ['a\r\nb', /carriage return/],
  ] as const) {
    await put('size', value)
    await openKey('size')
    assert.match(await text('.head > .actions'), expected)
  }
})

test('a suffix search stays one in another database', async () => {
  await put('suffix', 'value')
  await openKey('suffix')
  await browser.click('.seg button:last-child')
  await browser.evaluate('document.querySelector("select").focus()')
  await browser.press('ArrowDown')
  await browser.until('document.querySelector(".found").innerText.startsWith("0 keys")')
  assert.match(await text('.found'), 'ending with')
})

test('Delete all says which keys it leaves', async () => {
  await put('bytes:a', 'value')
  const redis = await RawClient.connect({ host: '127.0.0.1', port: member.ports.resp })
  await redis.ask('SET', Buffer.from('bytes:\xff', 'latin1'), 'value')
  redis.close()
  await openKey('bytes:')
  await askToDeleteAll()
  await browser.click('dialog[open] .main')
  await browser.until('document.querySelector(".list div") === null')
  assert.match(await text('dialog[open] [role=status]'), /1 key .*not UTF-8/)
})

test('the errors in the chart are a part of its requests', async () => {
  await browser.open(`http://127.0.0.1:${member.ports.http}/console`)
  let rates: number[] = []
  await until(async () => {
    // A lone member has no replica that could confirm these writes.
    for (let i = 0; i < 10; i++) await call(member.ports.http, '/set?ack=replica', { body: '{"refused":1}' })
    const [shown = ''] = await browser.texts('.chart .v')
    rates = (shown.replaceAll(',', '').match(/\d+/g) ?? []).map(Number)
    return (rates[1] ?? 0) >= 20
  })
  assert.ok((rates[0] as number) >= (rates[1] as number), `requests and errors: ${rates}`)
})

test('the headline says that keys were lost', async () => {
  const cluster = new Processes(['a', 'b', 'c'])
  try {
    await cluster.startAll()
    const url = cluster.members.get('a')?.url as string
    await setPairs(url, Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`key:${i}`, i])))
    await cluster.replicated(100)
    await Promise.all([cluster.end('b', 'SIGKILL'), cluster.end('c', 'SIGKILL')])
    await until(async () => (await (await fetch(`${url}/console/overview`)).text()).includes('"kind":"lost"'))
    await browser.open(`${url}/console`)
    await browser.until('document.querySelector(".checks")?.innerText.includes("16,384 of 16,384")')
    assert.match(await text('h1'), /^Keys were lost at/)
    assert.not.match(await text('.verdict'), 'Every key is served')
  } finally {
    await cluster.close()
  }
})

test.run()
