/** Loaded into a member by `sample-cost.ts`: turns the key samplers into empty functions. */
import { KeySampler } from '../src/model/key-sampler.ts'

KeySampler.prototype.note = () => {}
