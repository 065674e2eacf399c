/** A kill, a pause and a run without a fault: see several-keys/suite.ts. */
import { severalKeysSuite } from './several-keys/suite.ts'

severalKeysSuite([1, 2, 4]).run()
