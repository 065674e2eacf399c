/**
 * Browser: one page of a headless Chromium that a test drives through puppeteer. Only 127.0.0.1
 * resolves. Errors and warnings of the page are kept, so that a test can check that there were
 * none.
 */

import { type Browser as Chromium, type KeyInput, launch, type Page } from 'puppeteer-core'
import { findProgram } from './skip.ts'
import { PATIENCE_MS } from './until.ts'

const NAMES = ['chromium', 'chromium-browser', 'google-chrome']
const FLAGS = [
  '--no-sandbox',
  '--disable-dev-shm-usage',
  // These save the start of a process for each page, and the emulation of a GPU.
  '--disable-back-forward-cache',
  '--disable-site-isolation-trials',
  '--disable-gpu',
  '--no-proxy-server',
  '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
]

const PATH = NAMES.map(findProgram).find((path) => path !== null)
/** A reason to skip tests with a browser, or `null`. */
export const NO_BROWSER = PATH === undefined ? 'Chromium is not installed' : null

/** Answers a login prompt, or cancels it if there is no username. */
type LoginPrompt = (username?: string, password?: string) => Promise<unknown>

export class Browser {
  /** Errors and warnings of the console, exceptions, and failed requests. */
  readonly complaints: string[] = []
  /** The URL of every request. */
  readonly asked: string[] = []
  /** The text of every `confirm`, and the answer that the next one gets. */
  readonly questions: string[] = []
  agrees = true
  /** The text of every `alert`. */
  readonly alerts: string[] = []
  readonly #chromium: Chromium
  readonly #page: Page

  private constructor(chromium: Chromium, page: Page) {
    this.#chromium = chromium
    this.#page = page
    page.setDefaultTimeout(PATIENCE_MS)
    page.on('request', (request) => this.asked.push(request.url()))
    page.on('requestfailed', (request) => this.complaints.push(`${request.url()}: ${request.failure()?.errorText}`))
    page.on('dialog', (dialog) => {
      if (dialog.type() === 'confirm') this.questions.push(dialog.message())
      if (dialog.type() === 'alert') this.alerts.push(dialog.message())
      void (this.agrees ? dialog.accept() : dialog.dismiss())
    })
    page.on('pageerror', (error) => this.complaints.push(String(error)))
    page.on('console', (message) => {
      if (['error', 'warn'].includes(message.type())) this.complaints.push(message.text())
    })
  }

  static async start(): Promise<Browser> {
    if (PATH === undefined) throw new Error('Chromium is not installed')
    const chromium = await launch({ executablePath: PATH, args: FLAGS, defaultViewport: { width: 1280, height: 1600 } })
    return new Browser(chromium, await chromium.newPage())
  }

  async open(url: string): Promise<void> {
    await this.#page.goto(url)
  }

  /** Answers each question of the browser for user and password. */
  async logIn(username: string, password: string): Promise<void> {
    await this.#page.authenticate({ username, password })
  }

  /** Leaves the browser's login prompts open. The result gets a function to answer each of them. */
  async holdLogins(): Promise<LoginPrompt[]> {
    const prompts: LoginPrompt[] = []
    const session = await this.#page.createCDPSession()
    // A request that the page has aborted cannot be continued.
    session.on('Fetch.requestPaused', ({ requestId }) => {
      session.send('Fetch.continueRequest', { requestId }).catch(() => {})
    })
    session.on('Fetch.authRequired', ({ requestId }) =>
      prompts.push((username, password = '') =>
        session.send('Fetch.continueWithAuth', {
          requestId,
          authChallengeResponse:
            username === undefined
              ? { response: 'CancelAuth' }
              : { response: 'ProvideCredentials', username, password },
        }),
      ),
    )
    await session.send('Fetch.enable', { handleAuthRequests: true })
    return prompts
  }

  /** Runs a script in each new page, before the page's own scripts. */
  async prepare(script: string): Promise<void> {
    await this.#page.evaluateOnNewDocument(script)
  }

  /** Evaluates an expression in the page and returns its JSON value. Rejects if it throws. */
  evaluate(expression: string): Promise<unknown> {
    return this.#page.evaluate(expression)
  }

  /** The width of the page in CSS pixels. */
  async resize(width: number, height: number): Promise<void> {
    await this.#page.setViewport({ width, height })
  }

  /** Waits until the expression is true. */
  async until(expression: string): Promise<void> {
    await this.#page.waitForFunction(expression)
  }

  /** Clicks the first matching element when it is visible. */
  async click(selector: string): Promise<void> {
    await this.#page.locator(selector).click()
  }

  /** Replaces the text of the first matching element. */
  async type(selector: string, text: string): Promise<void> {
    await this.#page.locator(selector).wait()
    const element = JSON.stringify(selector)
    await this.evaluate(`document.querySelector(${element}).focus(), document.querySelector(${element}).select()`)
    await this.#page.keyboard.sendCharacter(text)
  }

  async press(key: KeyInput): Promise<void> {
    await this.#page.keyboard.press(key)
  }

  /** Returns the displayed text of all matching elements. */
  async texts(selector: string): Promise<string[]> {
    return (await this.evaluate(
      `[...document.querySelectorAll(${JSON.stringify(selector)})].map((each) => each.innerText)`,
    )) as string[]
  }

  async close(): Promise<void> {
    await this.#chromium.close()
  }
}
