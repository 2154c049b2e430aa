// The hash of names and keys in hash tables. Clients choose these, so it is keyed with a secret:
// nobody can make up names that collide and slow every lookup down.
//
// The secret belongs to the process, which sets a random one before it starts threads; tests and
// offline tools use zero. A container keeps the secret it was created with. No output or state may
// depend on the order of such a container: each node has another secret.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace cairn::fsm {

struct HashSecret {
    std::uint64_t low = 0;
    std::uint64_t high = 0;
};

// SipHash-1-3 (Aumasson and Bernstein, 2012).
std::uint64_t siphash(const HashSecret& secret, std::string_view bytes);

// For containers created from now on. Not while another thread creates one.
void set_hash_secret(const HashSecret& secret);
HashSecret hash_secret();

class NameHash {
 public:
    using is_transparent = void;
    // Not noexcept: then libstdc++ stores each name's hash and compares that first.
    std::size_t operator()(std::string_view name) const { return siphash(secret_, name); }

 private:
    HashSecret secret_ = hash_secret();
};

}  // namespace cairn::fsm
