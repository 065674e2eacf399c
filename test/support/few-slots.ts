/**
 * The first import of a simulation: it loads the product with 256 slots instead of 16,384. A
 * simulated member spends most of its time in loops over all slots, and makes the same decisions
 * with fewer. A simulation that needs all slots leaves this import out and says why.
 */
const simulation = globalThis as { simulatedSlotCount?: number }
simulation.simulatedSlotCount ??= 256
