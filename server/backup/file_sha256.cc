#include "server/backup/file_sha256.h"

#include <algorithm>
#include <array>
#include <string>

#include "server/base/backup_trailer.h"

namespace cairn::server {
namespace {

raft::IoResult<std::string> hash_file_beginning(raft::File& file, std::uint64_t bytes) {
    constexpr std::uint64_t step_bytes = std::uint64_t{256} << 10;
    Sha256 hash;
    std::string piece;
    for (std::uint64_t at = 0; at < bytes; at += step_bytes) {
        RAFT_RETURN_IF_FAILED(file.read_at(at, std::min(step_bytes, bytes - at), piece));
        hash.add(piece);
    }
    return hash.finish();
}

}  // namespace

raft::IoResult<void> append_sha256(raft::File& file, std::uint64_t bytes) {
    const raft::IoResult<std::string> hash = hash_file_beginning(file, bytes);
    RAFT_RETURN_IF_FAILED(hash);
    return file.write_at(bytes, std::array{std::string_view(*hash)});
}

Expected<> check_appended_sha256(raft::File& file, std::uint64_t bytes) {
    const raft::IoResult<std::string> hash = hash_file_beginning(file, bytes);
    std::string appended;
    const raft::IoResult<void> read = file.read_at(bytes, Sha256::digest_bytes, appended);
    if (!hash || !read) {
        return Error::damaged("can't be read: " + (hash ? read.error() : hash.error()).message());
    }
    return appended == *hash ? Expected<>()
                             : Error::damaged("corrupt: the SHA-256 at its end doesn't match");
}

}  // namespace cairn::server
