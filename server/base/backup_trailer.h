// What follows a backup that is saved through the etcd API. etcdctl accepts only a file of whole
// blocks of 512 bytes with their SHA-256 after them. So the file has:
//
//     the backup | zeros | the backup's size (8 bytes, little-endian) | a mark (8 bytes) | SHA-256
//
// For any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include <openssl/types.h>

namespace cairn::server {

// Throws std::bad_alloc if OpenSSL fails.
class Sha256 {
 public:
    static constexpr std::size_t digest_bytes = 32;

    Sha256();
    void add(std::string_view bytes);
    // Only once.
    std::string finish();

 private:
    std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> context_;
};

// The size, the mark and the SHA-256.
inline constexpr std::size_t backup_trailer_end_bytes = 16 + Sha256::digest_bytes;

// What goes between a backup of this size and the SHA-256.
std::string backup_padding(std::uint64_t backup_bytes);

// The size of the backup in a file whose last backup_trailer_end_bytes are `end`. None if the file
// has no trailer.
std::optional<std::uint64_t> backup_bytes_before_trailer(std::uint64_t file_bytes,
                                                         std::string_view end);

}  // namespace cairn::server
