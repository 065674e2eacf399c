;; The meter: lets the host stop or pause any code of the module, be it a script, the compiler, the
;; garbage collector or the C library. A hook of Lua would see only the instructions of scripts.
;;
;; build.sh adds this text to the module. Each round of each loop then uses one step, and copying or
;; filling memory one for 16 bytes. After 10,000 steps, the module calls the host (../instance.ts).

;; Throws if the script must stop. Returns 1 if the module must call `pause`.
(import "host" "check" (func $host_check (result i32)))
(import "host" "pause" (func $host_pause))

(global $steps (mut i32) (i32.const 0))

(func $check
  (global.set $steps (i32.const 10000))
  (if (call $host_check) (then (call $host_pause))))

(func $copy (param $to i32) (param $from i32) (param $bytes i32)
  (global.set $steps (i32.sub (global.get $steps) (i32.shr_u (local.get $bytes) (i32.const 4))))
  (memory.copy (local.get $to) (local.get $from) (local.get $bytes)))

(func $fill (param $to i32) (param $byte i32) (param $bytes i32)
  (global.set $steps (i32.sub (global.get $steps) (i32.shr_u (local.get $bytes) (i32.const 4))))
  (memory.fill (local.get $to) (local.get $byte) (local.get $bytes)))
