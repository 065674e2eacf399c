import type { Requester } from '../../src/cache/requester.ts'

/** A client without a connection. It has given up once `gone` is set. */
export class FakeRequester implements Requester {
  gone: boolean

  constructor(gone: boolean = false) {
    this.gone = gone
  }

  hasGivenUp(): boolean {
    return this.gone
  }
}
