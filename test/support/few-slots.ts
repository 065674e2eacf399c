/**
 * The first import of a test with simulated members: it loads the product with 256 slots instead of
 * 16,384. A simulated member spends most of its time in loops over all slots, and makes the same
 * decisions with fewer. Simulations that need all slots are in `simulation/all-slots.test.ts`.
 */
const simulation = globalThis as { simulatedSlotCount?: number }
simulation.simulatedSlotCount ??= 256
