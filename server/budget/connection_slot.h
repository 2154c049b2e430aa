// The charge of one connection. Connections are also counted, because each needs a file, and stores
// and users share their number by the same rule as bytes.
//
// For one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "server/budget/charge.h"

namespace cairn::server {

inline constexpr std::string_view too_many_connections_detail =
    "This node has too many connections (--max-connections); use another node.";

// The measured size of an idle one, with a client certificate and 4 KiB in the kernel.
constexpr std::size_t connection_charge_bytes(bool has_tls) {
    return std::size_t{has_tls ? 40U : 20U} << 10U;
}

class ConnectionSlot {
 public:
    // Whom the account stands for.
    enum class Owner : std::uint8_t { address, token, strangers };

    ConnectionSlot() = default;
    ConnectionSlot(ConnectionSlot&&) noexcept = default;
    ConnectionSlot& operator=(ConnectionSlot&&) = delete;
    ~ConnectionSlot() { release(); }

    bool is_taken() const { return charge_.bytes() > 0; }
    // The account of the last take(), also if that failed.
    const SharedAccount& account() const { return charge_.account(); }
    // Counts the connection for this account from now on. If that is one too many, it counts for
    // nobody, and this returns why, with static storage.
    std::optional<std::string_view> take(const SharedAccount& account, Owner owner,
                                         std::uint64_t address_key, bool has_tls);

    // The connection counts for nobody from now on.
    void release();
    // Why the last take() has failed.
    ClientLimit exceeded_limit() const { return exceeded_limit_; }

    // See Use::socket.
    void set_buffer_bytes(std::size_t bytes) { buffers_.set(is_taken() ? bytes : 0); }
    std::size_t buffer_bytes() const { return buffers_.bytes(); }

 private:
    // These need the pool's mutex.
    std::optional<ClientLimit> refusal(Owner owner) const;
    void count(int change) const;
    void release_locked();

    Charge charge_{Use::connection};
    Charge buffers_{Use::socket};
    std::uint64_t address_key_ = 0;
    ClientLimit exceeded_limit_ = ClientLimit::connections;
};

}  // namespace cairn::server
