#include "server/tools/piped_file.h"

#include <algorithm>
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

class PipedFile final : public ReadOnlyFile {
 public:
    explicit PipedFile(const Pieces& pieces) : pieces_(pieces) {}

    raft::IoResult<void> read_at(std::uint64_t offset, std::size_t bytes,
                                 std::string& out) override {
        out.clear();
        while (out.size() < bytes && offset + out.size() < *size()) {
            const std::uint64_t at = offset + out.size();
            out.append(pieces_[at / piped_piece_bytes], at % piped_piece_bytes, bytes - out.size());
        }
        return {};
    }
    raft::IoResult<std::uint64_t> size() override {
        return (pieces_.size() - 1) * piped_piece_bytes + pieces_.back().size();
    }

 private:
    const Pieces& pieces_;
};

class PipedFileSystem final : public OneFileSystem {
 public:
    explicit PipedFileSystem(Pieces pieces) : pieces_(std::move(pieces)) {}

    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string&, OpenMode) override {
        return std::unique_ptr<raft::File>(std::make_unique<PipedFile>(pieces_));
    }

 private:
    const Pieces pieces_;
};

// Returns what is wrong, or an empty string.
std::string read_pieces(std::FILE* file, Pieces& pieces) {
    if (::isatty(::fileno(file)) != 0) {
        return "is a terminal; name a file, or use a pipe, as in: cairn backup - | cairn verify -";
    }
    // The values need at least as much again.
    const std::uint64_t bytes_max = usable_memory_bytes() / 2;
    while (pieces.size() * piped_piece_bytes < bytes_max) {
        std::string& piece = pieces.emplace_back(piped_piece_bytes, '\0');
        piece.resize(std::fread(piece.data(), 1, piece.size(), file));
        if (std::ferror(file) != 0) {
            return std::strerror(errno);
        }
        const std::string_view head = pieces.front();
        if (piece.size() < piped_piece_bytes ||
            (!has_bolt_magic(head) &&
             !raft::snapshot_header_bytes(head.substr(0, raft::snapshot_prefix_bytes)))) {
            return {};
        }
    }
    return "the backup takes more than half of the memory; save it to a file first";
}

}  // namespace

bool is_piped(const std::string& path) {
    std::error_code unknown;  // then reading it as a file says why
    return path == "-" || std::filesystem::is_fifo(path, unknown);
}

std::unique_ptr<raft::FileSystem> read_piped_file(const std::string& path, std::string& error) {
    std::FILE* const file = path == "-" ? stdin : std::fopen(path.c_str(), "rb");
    Pieces pieces;
    error = file == nullptr ? std::strerror(errno) : read_pieces(file, pieces);
    if (file != nullptr && file != stdin) {
        std::fclose(file);
    }
    return error.empty() ? std::make_unique<PipedFileSystem>(std::move(pieces)) : nullptr;
}

}  // namespace cairn::server
