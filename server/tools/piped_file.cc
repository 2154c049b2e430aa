#include "server/tools/piped_file.h"

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <utility>
#include <vector>

#include <unistd.h>

#include "raft/disk/snapshot_format.h"
#include "server/backup/read_only_files.h"
#include "server/base/machine.h"
#include "server/tools/bolt_file.h"

namespace cairn::server {
namespace {

// Pieces, because one growing string would need up to three times the memory.
constexpr std::size_t piped_piece_bytes = std::size_t{1} << 20;

// All but the last have piped_piece_bytes. There is at least one.
using Pieces = std::vector<std::string>;

std::unique_ptr<raft::FileSystem> file_of_pieces(Pieces all) {
    const std::uint64_t file_bytes = (all.size() - 1) * piped_piece_bytes + all.back().size();
    auto read = [pieces = std::move(all)](std::uint64_t offset, std::size_t bytes,
                                          std::string& out) {
        out.clear();
        while (out.size() < bytes) {
            const std::uint64_t at = offset + out.size();
            out.append(pieces[at / piped_piece_bytes], at % piped_piece_bytes, bytes - out.size());
        }
        return raft::IoResult<void>();
    };
    return std::make_unique<OneFileSystem>(file_bytes, std::move(read));
}

Expected<std::unique_ptr<raft::FileSystem>> read_pieces(std::FILE* file) {
    if (::isatty(::fileno(file)) != 0) {
        return Error::invalid(
            "is a terminal; name a file, or use a pipe, as in: cairn backup - | cairn verify -");
    }
    Pieces pieces;
    // The values need at least as much again.
    const std::uint64_t bytes_max = usable_memory_bytes() / 2;
    while (pieces.size() * piped_piece_bytes < bytes_max) {
        std::string& piece = pieces.emplace_back(piped_piece_bytes, '\0');
        piece.resize(std::fread(piece.data(), 1, piece.size(), file));
        if (std::ferror(file) != 0) {
            return Error::unavailable(std::strerror(errno));
        }
        const std::string_view head = pieces.front();
        if (piece.size() < piped_piece_bytes ||
            (!has_bolt_magic(head) &&
             !raft::snapshot_header_bytes(head.substr(0, raft::snapshot_prefix_bytes)))) {
            return file_of_pieces(std::move(pieces));
        }
    }
    return Error::refused("the backup takes more than half of the memory; save it to a file first");
}

}  // namespace

bool is_piped(const std::string& path) {
    std::error_code unknown;  // then reading it as a file says why
    return path == "-" || std::filesystem::is_fifo(path, unknown);
}

Expected<std::unique_ptr<raft::FileSystem>> read_piped_file(const std::string& path) {
    if (path == "-") {
        return read_pieces(stdin);
    }
    const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "rb"),
                                                               std::fclose);
    return file ? read_pieces(file.get()) : Error::unavailable(std::strerror(errno));
}

}  // namespace cairn::server
