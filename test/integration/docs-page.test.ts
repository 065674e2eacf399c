/** The page `/docs` in a real browser. Without Chromium, the tests are skipped. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { HttpServer } from '../../src/protocols/http/index.ts'
import { httpServer } from '../protocols/http/harness.ts'
import { accessWith } from '../support/access.ts'
import { Browser, NO_BROWSER } from '../support/browser.ts'
import { call } from '../support/http-client.ts'
import { localCache } from '../support/local-cache.ts'
import { underPrefix } from '../support/prefix-proxy.ts'
import { skipIf } from '../support/skip.ts'

interface Context {
  server: HttpServer
  port: number
  url: string
  browser: Browser
}

const test = skipIf(NO_BROWSER, suite<Context>('integration: pages in a browser'))

/**
 * Opens an operation of the page, fills in the fields by name (`body` for the body), executes it,
 * and returns the displayed status and body.
 */
async function execute(
  browser: Browser,
  operation: string,
  fields: Readonly<Record<string, string>> = {},
): Promise<[string, string]> {
  const block = `#operations-${operation}`
  await browser.click(`${block} .opblock-summary-control`)
  // The page shows the button before the operation is loaded.
  await browser.until(`document.querySelector('${block} .responses-inner .response') !== null`)
  for (const [name, text] of Object.entries(fields)) {
    await browser.type(
      name === 'body' ? `${block} .body-param__text` : `${block} tr[data-param-name="${name}"] input`,
      text,
    )
  }
  await browser.click(`${block} .execute`)
  await browser.until(`document.querySelector('${block} .live-responses-table .response') !== null`)
  const [status = ''] = await browser.texts(`${block} .live-responses-table .response .response-col_status`)
  const [body = ''] = await browser.texts(`${block} .live-responses-table .response .highlight-code code`)
  await browser.click(`${block} .opblock-summary-control`)
  return [status.trim(), body.replaceAll(/\s+/g, '')]
}

test.before(async (context) => {
  context.server = httpServer({ cache: localCache().cache })
  context.port = await context.server.listen('127.0.0.1', 0)
  context.url = await underPrefix(context.port)
  context.browser = await Browser.start()
})

test.after(async ({ server, browser }) => {
  await browser.close()
  await server.close(0)
})

test('every route for clients is listed, and Execute sends the form and shows the response', async ({
  browser,
  port,
  url,
}) => {
  await browser.open(`${url}/docs`)
  await browser.until('document.querySelectorAll(".opblock").length > 10')
  const { paths } = JSON.parse((await call(port, '/openapi.json')).text) as { paths: Record<string, object> }
  const operations = Object.entries(paths)
    .flatMap(([path, methods]) => (/^\/(?:console|docs|openapi)/.test(path) ? [] : Object.keys(methods)))
    .filter((method) => method !== 'head').length
  assert.is(await browser.evaluate('document.querySelectorAll(".opblock").length'), operations)
  assert.match(
    (await browser.texts('.opblock-summary-path')).join().replace(/\s/g, ''),
    /^\/get\/\{key\},\/set,\/search,/,
  )
  assert.equal(await browser.texts('.authorization__btn, .auth-wrapper'), [])
  assert.not.match((await browser.texts('.opblock-summary-description')).join(), '`')
  assert.equal(await browser.texts('a[href$="/console"]:not(.nostyle)'), ['web console'])

  assert.equal(await execute(browser, 'pairs-setPairs'), ['200', '{"set":4}'])
  assert.is((await call(port, '/get/xyz-1')).text, '"three"')
  assert.equal(await execute(browser, 'pairs-setPairs', { ttl: '5m', body: '{"ü/ b":[1]}' }), ['200', '{"set":1}'])
  assert.is((await call(port, `/get/${encodeURIComponent('ü/ b')}`)).text, '[1]')
  assert.equal(await execute(browser, 'pairs-getValue', { key: 'ü/ b' }), ['200', '[1]'])
  assert.equal(await execute(browser, 'pairs-search', { prefix: 'abc', suffix: '-2' }), ['200', '["abc-2"]'])
  assert.equal(await execute(browser, 'texts-putValue', { key: 'text', body: '"words"' }), ['200', 'OK'])
  assert.is((await call(port, '/v1/text')).text, 'words')
  assert.equal(await execute(browser, 'keys-createKey'), ['201', '{"key":"abc-1","value":{"n":1}}'])
  assert.equal(await execute(browser, 'texts-deleteValue', { key: 'text' }), ['204', ''])
  assert.is((await call(port, '/v1/text')).status, 404)
  assert.equal(browser.complaints, [])
})

test('a response keeps its digits, and the order of its properties', async ({ browser, port }) => {
  const json = '{"id":12345678901234567890,"f":1.10,"2":["\\"[,:",{}],"1":[]}'
  await execute(browser, 'pairs-setPairs', { body: `{"exact":${json}}` })
  assert.is((await call(port, '/get/exact')).text, json)
  assert.equal(await execute(browser, 'pairs-getValue', { key: 'exact' }), ['200', json])
})

test('an error of the server is shown', async ({ browser }) => {
  const [status, body] = await execute(browser, 'texts-getBytes', { key: 'text' })
  assert.equal([status, JSON.parse(body).error.code], ['404', 'key_not_found'])
  assert.is(browser.complaints.length, 1)
  assert.match(browser.complaints[0] as string, 'status of 404')
})

test('the pages send no requests to other hosts', ({ browser, url }) => {
  const elsewhere = browser.asked.filter((asked) => !asked.startsWith(`${url}/`) && !asked.startsWith('data:'))
  assert.equal(elsewhere, [])
  assert.ok(browser.asked.length > 10)
})

test('the page opens without a login, and its requests make the browser ask for one', async ({ browser }) => {
  const server = httpServer({ cache: localCache().cache, access: accessWith('user web on >a-password ~* +@all') })
  try {
    await browser.logIn('web', 'a-password')
    await browser.open(`http://127.0.0.1:${await server.listen('127.0.0.1', 0)}/docs`)
    await browser.until('document.querySelectorAll(".opblock").length > 10')
    assert.equal(await execute(browser, 'pairs-setPairs'), ['200', '{"set":4}'])
  } finally {
    await server.close(0)
  }
})

test.run()
