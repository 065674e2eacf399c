/** The web console of a real member in a real browser. Without Chromium, the tests are skipped. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { KeyExplanation } from '../../src/requests/key-facts.ts'
import { Browser, NO_BROWSER } from '../support/browser.ts'
import { call } from '../support/http-client.ts'
import { kill, type LoneMember, startLoneMember } from '../support/lone-member.ts'
import { underPrefix } from '../support/prefix-proxy.ts'
import { Processes } from '../support/processes.ts'
import { RawClient } from '../support/raw-resp.ts'
import { skipIf } from '../support/skip.ts'

interface Context {
  member: LoneMember
  browser: Browser
  url: string
}

const test = skipIf(NO_BROWSER, suite<Context>('integration: console'))
const AXE = readFileSync(new URL(import.meta.resolve('axe-core')), 'utf8')

/** What axe finds in the page, with the first element of each rule. */
async function violations(browser: Browser): Promise<unknown> {
  await browser.evaluate(`${AXE}; null`)
  return browser.evaluate(
    'axe.run().then(({ violations }) => violations.map(({ id, nodes }) => [id, nodes[0].html, nodes[0].failureSummary]))',
  )
}

async function checkLayouts(browser: Browser): Promise<void> {
  for (const [width, height] of [
    [1440, 900],
    [390, 844],
  ] as const) {
    await browser.resize(width, height)
    for (const theme of ['light', 'dark']) {
      await browser.evaluate(`document.documentElement.dataset.theme = '${theme}'`)
      assert.equal(await violations(browser), [], `${width} ${theme}`)
    }
    assert.ok(
      await browser.evaluate('document.documentElement.scrollWidth <= innerWidth'),
      `${width}: the page is too wide`,
    )
  }
  await browser.resize(1280, 1600)
}

/** Opens the first key with this prefix in a new page. */
async function openKey(browser: Browser, url: string, prefix: string): Promise<void> {
  await browser.open('about:blank')
  await browser.open(`${url}/console#keys/${prefix}`)
  await browser.click('.list div')
  await browser.until('document.querySelector(".value, [role=alert]") !== null')
}

test.before(async (context) => {
  context.member = await startLoneMember()
  context.browser = await Browser.start()
  context.url = await underPrefix(context.member.ports.http)
})

test.after(async ({ browser, member }) => {
  await browser?.close()
  await kill(member)
})

test('a browser that opens / sees whether every key is served', async ({ browser, url, member }) => {
  await browser.open(url)
  await browser.until('document.querySelector("h1") !== null')
  assert.is(await browser.evaluate('location.pathname'), '/cache/console')
  assert.equal(await browser.texts('h1'), ['Every key is served.'])
  assert.match((await browser.texts('tbody tr')).join(), /lone\s+Ready/)
  assert.match((await browser.texts('pre')).join(), `redis-cli -h 127.0.0.1 -p ${member.ports.resp} SET hello world`)
})

test('axe finds no violations, in light and dark, wide and narrow', async ({ browser }) => {
  await checkLayouts(browser)
})

test('Keys finds keys while typing, and shows hostile ones as text', async ({ browser, url, member }) => {
  const { http } = member.ports
  const hostile = '<img src=x onerror=alert(1)>'
  const pairs = { [hostile]: '<script>alert(2)</script>', 'cart:1': { items: [1, 2] }, 'cart:2': 'text', 'user:1': 1 }
  await call(http, '/set?ttl=1h', { body: JSON.stringify(pairs), headers: { 'cache-tag': 'a,b' } })
  await browser.open(`${url}/console#keys/cart:`)
  await browser.until('document.querySelectorAll(".list div").length === 2')
  assert.match((await browser.texts('.found')).join(), '2 keys starting with cart:')
  await browser.type('input[type=search]', '<img')
  await browser.until('document.querySelectorAll(".list div").length === 1')
  await browser.click('.list div')
  await browser.until('document.querySelector(".value pre") !== null')
  assert.equal(await browser.texts('.keyname'), [hostile])
  assert.equal(await browser.texts('.value pre'), ['<script>alert(2)</script>'])
  assert.equal(await violations(browser), [])
})

test('an edited value keeps its type, tags and TTL, and does not replace a newer one', async ({ browser, member }) => {
  const { http } = member.ports
  const edit = async (text: string): Promise<void> => {
    await browser.click('.head .actions .btn')
    await browser.type('textarea', text)
    await browser.click('.head .main')
  }
  await browser.type('input[type=search]', 'cart:1')
  await browser.until('document.querySelector(".list div")?.innerText.includes("cart:1")')
  await browser.click('.list div')
  await browser.until('document.querySelector(".tree") !== null')
  await edit('{"items":[3]}')
  await browser.until('document.querySelector(".tree")?.innerText.includes("3")')
  assert.is((await call(http, '/get/cart:1')).text, '{"items":[3]}')
  const { value } = JSON.parse((await call(http, '/explain/cart:1')).text) as KeyExplanation
  assert.is(value?.type, 'json')
  assert.equal(value?.tags, ['a', 'b'])
  assert.ok((value?.expiresInMs ?? 0) > 3_000_000)

  await call(http, '/set', { body: '{"cart:1":"newer"}' })
  await edit('{"items":[4]}')
  await browser.until('document.querySelector("[role=alert]") !== null')
  assert.match((await browser.texts('[role=alert]')).join(), 'someone else has changed this key')
  assert.is((await call(http, '/get/cart:1')).text, '"newer"')
  browser.complaints.length = 0
})

test('a key that was changed by somebody else can be loaded again', async ({ browser }) => {
  await browser.evaluate('document.querySelector("[role=alert] button").click()')
  await browser.until('document.querySelector(".value pre")?.innerText === "newer"')
})

test('New key creates a key, and does not replace one', async ({ browser, url, member }) => {
  await openKey(browser, url, 'cart:')
  await browser.click('.new')
  await browser.until('document.querySelector("dialog[open]") !== null')
  await browser.type('[name=key]', 'cart:2')
  await browser.type('[name=value]', 'typed')
  await browser.click('dialog[open] .main')
  await browser.until('document.querySelector("dialog[open] .bad").innerText.includes("already exists")')
  assert.equal(await violations(browser), [])
  await browser.type('[name=key]', 'made/here')
  await browser.click('dialog[open] .main')
  await browser.until('document.querySelector(".value pre")?.innerText === "typed"')
  assert.is((await call(member.ports.http, '/get/made/here')).text, '"typed"')
  await call(member.ports.http, '/delete', { body: '["made/here"]' })
  browser.complaints.length = 0
})

test('a stream shows its fields by name, and the pending entries and lag of groups', async ({
  browser,
  url,
  member,
}) => {
  const commands = [
    'XGROUP CREATE jobs mail $ MKSTREAM',
    'XADD jobs 1-0 to ada',
    ...Array(4).fill('XADD jobs * to bob to eve'),
    'XREADGROUP GROUP mail w COUNT 2 STREAMS jobs >',
  ]
  await call(member.ports.http, '/pipeline', { body: JSON.stringify(commands.map((command) => command.split(' '))) })
  await openKey(browser, url, 'jobs')
  assert.equal(await browser.texts('.ranks td'), ['mail', '1', '2', '3'])
  const fields = await browser.texts('.tree li li')
  assert.equal(fields.slice(0, 5), ['to: "ada"', '0: "to"', '1: "bob"', '2: "to"', '3: "eve"'])
  await call(member.ports.http, '/delete', { body: '["jobs"]' })
})

test('an edit changes neither other numbers, nor line ends, nor the time of the expiry', async ({
  browser,
  url,
  member,
}) => {
  const { http } = member.ports
  const json = '{"id":12345678901234567890,"price":1.10,"2":"a, \\"{b}","1":[]}'
  await call(http, '/set?ttl=30m', { body: `{"exact":${json},"lines":"a\\r\\nb"}` })
  await openKey(browser, url, 'exact')
  assert.match((await browser.texts('.tree')).join(), /id: 12345678901234567890\s+price: 1.10\s+2: /)
  await browser.evaluate('{ const { now } = Date; Date.now = () => now() - 1_800_000 }')
  await browser.click('.head .actions .btn')
  await browser.click('.head .main')
  await browser.until('document.querySelector(".tree") !== null')
  assert.is((await call(http, '/get/exact')).text, json)
  const { value } = JSON.parse((await call(http, '/explain/exact')).text) as KeyExplanation
  assert.ok((value?.expiresInMs ?? Infinity) <= 1_800_000)

  await openKey(browser, url, 'lines')
  assert.equal(await browser.texts('.head > .actions > .btn'), ['Set TTL', 'Delete'])
  await call(http, '/delete', { body: '["exact","lines"]' })
})

test('a value with 20,000 nodes is opened only in part', async ({ browser, url, member }) => {
  await call(member.ports.http, '/set', { body: JSON.stringify({ wide: Array(100).fill(Array(100).fill([1])) }) })
  await openKey(browser, url, 'wide')
  await call(member.ports.http, '/delete', { body: '["wide"]' })
  assert.ok(await browser.evaluate('document.querySelectorAll(".tree li").length <= 1000'))
  await browser.click('.tree li summary')
  await browser.until(
    'document.querySelectorAll(".tree details[open] details[open] > ul > li > details").length === 100',
  )
})

test('a broken address opens the page', async ({ browser, url }) => {
  await browser.open('about:blank')
  await browser.open(`${url}/console#keys/100%`)
  await browser.until('document.querySelector("input")?.value === "100%"')
})

test('the preview of a deletion is never that of an earlier search', async ({ browser, url }) => {
  await openKey(browser, url, 'cart:1')
  await browser.evaluate(
    '{ window.realFetch = fetch; window.fetch = (path, init) => /keys/.test(path) ? new Promise(() => {}) : realFetch(path, init) }',
  )
  await browser.type('input[type=search]', 'c')
  await browser.until(
    'document.querySelector(".found").innerText.includes("starting with c\\n") || !document.querySelector(".found .danger")',
  )
  const buttons = await browser.texts('.found > .danger')
  await browser.evaluate('void (window.fetch = realFetch)')
  assert.equal(buttons, [])
})

test('the keyboard alone leads from the overview to a value', async ({ browser, url }) => {
  await browser.open('about:blank')
  await browser.open(`${url}/console`)
  await browser.until('document.querySelector(".chart canvas") !== null')
  await browser.press('/')
  await browser.until('document.activeElement.type === "search"')
  await browser.type('input', 'cart:2')
  await browser.press('Enter')
  await browser.until('document.querySelector(".value pre")?.innerText === "text"')
})

test('all keys with a prefix are deleted after a preview of their number', async ({ browser, member }) => {
  await browser.type('input[type=search]', 'cart:')
  await browser.until('document.querySelectorAll(".list div").length === 2')
  await browser.click('.found .danger')
  await browser.until('document.querySelector("dialog[open] li") !== null')
  assert.match((await browser.texts('dialog[open]')).join(), /Delete 2 keys\?.*cart:1\s+cart:2/s)
  await browser.click('dialog[open] .main')
  await browser.until('document.querySelectorAll(".list div").length === 0')
  assert.is((await call(member.ports.http, '/search')).text, '["<img src=x onerror=alert(1)>","user:1"]')
  await browser.type('input[type=search]', 'cart:1')
  await browser.until('document.querySelector("button.more")?.innerText.includes("cart:1")')
  await browser.click('button.more')
  await browser.until('document.querySelector(".absent") !== null')
  assert.match((await browser.texts('.absent')).join(), 'A client deleted it')
})

test('Top shows which prefix fills the memory, and leads from the largest key to its member', async ({
  browser,
  member,
}) => {
  const redis = await RawClient.connect({ host: '127.0.0.1', port: member.ports.resp })
  await redis.ask('CONFIG', 'SET', 'slowlog-log-slower-than', '0')
  redis.close()
  const large = `export:<b>${'long'.repeat(40)}`
  await call(member.ports.http, '/set', { body: JSON.stringify({ [large]: 'x'.repeat(100_000) }) })
  await browser.click('a[href="#top"]')
  await browser.until('document.querySelector("[aria-label=Memory] .note") !== null')
  assert.match((await browser.texts('[aria-label=Memory] tbody tr')).join(), /^export:\s+1\s+100 %\s+97.9 KiB/)
  assert.match((await browser.texts('[aria-label=Clients]')).join(), /Mozilla.*127.0.0.1\s+HTTP/s)
  assert.match(String(await browser.evaluate('document.querySelector(".parts").title')), /execute [\d.]+ m?s/)
  await checkLayouts(browser)
  const width = await browser.evaluate('document.querySelector("[aria-label^=Slowest] td.cut").clientWidth')
  assert.ok(Number(width) > 400, `${width} px for a command and its key`)
  await browser.click('[aria-label=Memory] button:last-child')
  await browser.evaluate('document.querySelector("[aria-label=Memory] a").click()')
  await browser.until('document.querySelector(".why .facts") !== null')
  assert.equal(await browser.texts('.why .verdict h2'), [`${large} exists.`])
  assert.match((await browser.texts('.facts')).join(), /Last access.*ago.*Primary.*lone/s)
})

test('Explain says why a key is gone, and how many reads have missed for this reason', async ({ browser, member }) => {
  await call(member.ports.http, '/invalidate?prefix=user:', { method: 'POST' })
  await call(member.ports.http, '/get/user:1')
  await browser.type('.why input', 'user:1')
  await browser.click('.why .main')
  await browser.until(
    'document.querySelector(".why .verdict")?.innerText.includes("user:1 does not exist. Invalidated at")',
  )
  await browser.until('document.querySelector(".why table")?.innerText.includes("Invalidated")')
  await checkLayouts(browser)
})

test('the overview leads to refused commands, and Top to a long list in another database', async ({
  browser,
  url,
  member,
}) => {
  const redis = await RawClient.connect({ host: '127.0.0.1', port: member.ports.resp })
  await redis.ask('CLIENT', 'SETNAME', 'worker')
  await redis.ask('SELECT', '2')
  await redis.ask('RPUSH', 'jobs', ...new Array(500).fill('a "job", ]'.repeat(1000)))
  await redis.ask('GEOADD')
  await browser.open(`${url}/console#overview`)
  await browser.click('[aria-label="Refused commands"] a')
  await browser.until('document.querySelector(".refused td") !== null')
  assert.match((await browser.texts('.refused tr')).join(), /GEOADD ERR .*geo commands\s+127.0.0.1 worker/)
  await checkLayouts(browser)
  await browser.click('a[href="#explain:2/jobs"]')
  await browser.click('a[href="#keys:2/jobs"]')
  await browser.click('.list div')
  await browser.until('document.querySelector(".tree summary")?.innerText === "[5]"')
  assert.match((await browser.texts('.databases span')).join(), /more keys in database 0/)
  await browser.resize(320, 844)
  await browser.click('.back')
  const fits = 'document.querySelector(".databases").scrollWidth <= document.querySelector(".databases").clientWidth'
  assert.ok(await browser.evaluate(fits), 'New key is cut off')
  await browser.resize(1280, 1600)
  await browser.click('.head .danger')
  await browser.click('dialog[open] .main')
  await browser.until('document.querySelector(".list div") === null')
  assert.is(String(await redis.ask('EXISTS', 'jobs')), ':0\r\n')
  redis.close()
  // The page has aborted the download after the first part.
  browser.complaints.length = 0
})

test('the page loads nothing from other hosts, and its policy allows no inline code', async ({
  browser,
  url,
  member,
}) => {
  assert.equal(
    browser.asked.filter((asked) => !asked.startsWith(url)),
    [],
  )
  assert.equal(browser.complaints, [])
  const policy = String((await call(member.ports.http, '/console')).headers['content-security-policy'])
  assert.match(policy, "default-src 'none'; script-src 'self'; style-src 'self';")
  assert.not.match(policy, /unsafe|\*/)
  assert.is((await call(member.ports.http, '/console/..%2Fmain.tsx')).status, 404)
})

test('a user who may only read keys gets Keys, without buttons that change them', async () => {
  const folder = mkdtempSync(`${tmpdir()}/jackdaw-console-`)
  writeFileSync(`${folder}/users`, 'user default on >first ~* +@all\nuser reader on >second ~* +@read')
  const member = await startLoneMember({ options: { 'acl-file': `${folder}/users` } })
  const browser = await Browser.start()
  try {
    await call(member.ports.http, '/set', {
      body: '{"a":"text"}',
      headers: { authorization: `Basic ${btoa('default:first')}` },
    })
    await browser.logIn('reader', 'second')
    await openKey(browser, `http://127.0.0.1:${member.ports.http}`, 'a')
    assert.equal(await browser.texts('.value pre'), ['text'])
    assert.equal(await browser.texts('.danger, .verdict'), [])
    await browser.click('a[href="#overview"]')
    await browser.until('document.querySelector(".verdict")?.innerText.includes("cluster|report")')
  } finally {
    await browser.close()
    await kill(member)
    rmSync(folder, { recursive: true })
  }
})

test('without a response, the page says how old its figures are', async ({ browser, member }) => {
  await kill(member)
  await browser.until('document.querySelector("h1").innerText.startsWith("No connection to 127.0.0.1")')
  assert.match((await browser.texts('.verdict')).join(), /figures below are .* old.*Unknown/s)
})

test('a store has a primary, replicas and volumes, and no slots', async ({ browser }) => {
  const folder = mkdtempSync(`${tmpdir()}/jackdaw-console-`)
  const store = new Processes(['a', 'b', 'c'], { profile: 'store', 'data-dir': `${folder}/{name}` })
  try {
    await store.startAll()
    await browser.open(`${store.members.get('a')?.url}/console`)
    await browser.until('document.querySelector(".verdict")?.innerText.includes("with 2 replicas in sync")')
    assert.equal((await browser.texts('[data-label=Role]')).sort(), ['Primary', 'Replica', 'Replica'])
    assert.match((await browser.texts('[data-label=Volume]')).join(), '%')
    assert.not.match((await browser.texts('main')).join(), /slot|cache/i)
    await checkLayouts(browser)
  } finally {
    await store.close()
    rmSync(folder, { recursive: true })
  }
})

test.run()
