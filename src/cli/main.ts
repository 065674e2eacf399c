#!/usr/bin/env node
/**
 * The entry point of the `jackdaw` executable. Its exit codes are in `exit-code.ts`, except that
 * `jackdaw start` exits with the codes of the server.
 */
import { run } from './program.ts'
import { Terminal } from './terminal.ts'

process.exitCode = await run(process.argv.slice(2), new Terminal())
