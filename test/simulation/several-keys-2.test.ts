/** Further seeds, also with rolling updates: see several-keys/suite.ts. */
import { rounds } from '../support/rounds.ts'
import { severalKeysSuite } from './several-keys/suite.ts'

severalKeysSuite([3, ...Array.from({ length: rounds(24, 96) }, (_, i) => 5 + i)]).run()
