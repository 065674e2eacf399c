/** Tests choose their ports as `jackdaw dev` does, so neither takes those of the other. */
export { freePorts } from '../../src/cli/dev/free-ports.ts'
