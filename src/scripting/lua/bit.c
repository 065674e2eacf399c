/* The library `bit`: operations on 32-bit integers, with the interface of Lua BitOp. */
#include <stdint.h>
#include <string.h>

#include "lauxlib.h"
#include "libraries.h"

/* Returns the argument rounded to an integer and truncated to its lowest 32 bits. */
static uint32_t argument(lua_State *L, int index) {
  /* Adding 1.5 * 2^52 rounds the number and moves its integer part into the low mantissa bits. */
  double sum = luaL_checknumber(L, index) + 0x1.8p52;
  uint64_t bits;
  memcpy(&bits, &sum, sizeof bits);
  return (uint32_t)bits;
}

static int result(lua_State *L, uint32_t bits) {
  lua_pushnumber(L, (int32_t)bits);
  return 1;
}

static int tobit(lua_State *L) {
  return result(L, argument(L, 1));
}

static int bnot(lua_State *L) {
  return result(L, ~argument(L, 1));
}

static int band(lua_State *L) {
  uint32_t bits = argument(L, 1);
  for (int i = lua_gettop(L); i > 1; i--) bits &= argument(L, i);
  return result(L, bits);
}

static int bor(lua_State *L) {
  uint32_t bits = argument(L, 1);
  for (int i = lua_gettop(L); i > 1; i--) bits |= argument(L, i);
  return result(L, bits);
}

static int bxor(lua_State *L) {
  uint32_t bits = argument(L, 1);
  for (int i = lua_gettop(L); i > 1; i--) bits ^= argument(L, i);
  return result(L, bits);
}

static int lshift(lua_State *L) {
  return result(L, argument(L, 1) << (argument(L, 2) & 31));
}

static int rshift(lua_State *L) {
  return result(L, argument(L, 1) >> (argument(L, 2) & 31));
}

static int arshift(lua_State *L) {
  return result(L, (uint32_t)((int32_t)argument(L, 1) >> (argument(L, 2) & 31)));
}

static int rotate(lua_State *L, uint32_t bits, uint32_t left) {
  return result(L, bits << (left & 31) | bits >> (-left & 31));
}

static int rol(lua_State *L) {
  return rotate(L, argument(L, 1), argument(L, 2));
}

static int ror(lua_State *L) {
  return rotate(L, argument(L, 1), -argument(L, 2));
}

static int bswap(lua_State *L) {
  return result(L, __builtin_bswap32(argument(L, 1)));
}

/* bit.tohex(value, digits). A negative `digits` selects upper-case letters. */
static int tohex(lua_State *L) {
  uint32_t bits = argument(L, 1);
  int32_t digits = lua_isnone(L, 2) ? 8 : (int32_t)argument(L, 2);
  const char *alphabet = digits < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
  uint32_t length = digits < 0 ? -(uint32_t)digits : (uint32_t)digits;
  char text[8];
  if (length > 8) length = 8;
  for (uint32_t i = length; i > 0; bits >>= 4) text[--i] = alphabet[bits & 15];
  lua_pushlstring(L, text, length);
  return 1;
}

static const luaL_Reg FUNCTIONS[] = {
    {"tobit", tobit},   {"bnot", bnot},     {"band", band},       {"bor", bor}, {"bxor", bxor},
    {"lshift", lshift}, {"rshift", rshift}, {"arshift", arshift}, {"rol", rol}, {"ror", ror},
    {"bswap", bswap},   {"tohex", tohex},   {NULL, NULL},
};

int luaopen_bit(lua_State *L) {
  lua_newtable(L);
  luaL_register(L, NULL, FUNCTIONS);
  return 1;
}
