#include "raft/disk/wal_format.h"

#include <array>
#include <charconv>

#include <spdlog/fmt/fmt.h>

#include "raft/base/crc32c.h"
#include "raft/core/little_endian.h"

namespace cairn::raft {
namespace {

constexpr std::string_view segment_prefix = "segment-";
constexpr std::string_view reserve_prefix = "reserve-";

std::uint32_t segment_header_crc(std::string_view block) {
    constexpr std::size_t crc_at = offsetof(WalSegmentHeader, crc);
    return crc32c(block.substr(crc_at + 4), crc32c(block.substr(0, crc_at)));
}

std::uint32_t record_header_crc(const WalRecordHeader& header, std::uint32_t seed,
                                std::uint64_t offset) {
    const std::string_view fields = little_endian(header).substr(sizeof header.header_crc);
    return crc32c(fields, crc32c(little_endian(offset), seed));
}

std::string name_of(std::string_view prefix, std::uint64_t number) {
    return fmt::format("{}{:016x}", prefix, number);
}

std::optional<std::uint64_t> parse_number_after(std::string_view prefix, std::string_view name) {
    std::uint64_t number = 0;
    if (name.size() > prefix.size()) {
        std::from_chars(name.data() + prefix.size(), name.data() + name.size(), number, 16);
    }
    // Every number has one valid spelling.
    return name_of(prefix, number) == name ? std::optional(number) : std::nullopt;
}

}  // namespace

std::string encode_wal_segment_header(const WalSegmentHeader& header) {
    std::string block(little_endian(header));
    block.resize(wal_segment_header_bytes);
    put_little_endian(block.data() + offsetof(WalSegmentHeader, crc), segment_header_crc(block));
    return block;
}

WalHeaderVerdict decode_wal_segment_header(std::string_view block, WalSegmentHeader& header) {
    if (block.size() < wal_segment_header_bytes) {
        return WalHeaderVerdict::damaged;
    }
    const auto stored = get_little_endian<WalSegmentHeader>(block.data());
    if (stored.magic != WalSegmentHeader().magic ||
        stored.crc != segment_header_crc(block.substr(0, wal_segment_header_bytes))) {
        return WalHeaderVerdict::damaged;
    }
    if (stored.version != wal_format_version) {
        return WalHeaderVerdict::unknown_version;
    }
    header = stored;
    header.crc = 0;
    return WalHeaderVerdict::valid;
}

std::uint32_t wal_record_seed(const WalSegmentHeader& header) {
    // The epoch comes last, so that two epochs (below 2^32) of a file always have different seeds.
    return crc32c(
        little_endian(std::array{header.cluster_id, header.node_id, header.salt, header.epoch}));
}

void encode_wal_record_header(WalRecordHeader header, std::uint32_t seed, std::uint64_t offset,
                              char* out) {
    header.header_crc = record_header_crc(header, seed, offset);
    put_little_endian(out, header);
}

std::optional<WalRecordHeader> decode_wal_record_header(std::string_view bytes, std::uint32_t seed,
                                                        std::uint64_t offset) {
    if (bytes.size() < wal_record_header_bytes ||
        static_cast<std::uint8_t>(bytes[offsetof(WalRecordHeader, last_of_append)]) > 1) {
        return std::nullopt;
    }
    auto header = get_little_endian<WalRecordHeader>(bytes.data());
    // The checksum comes last, because a search calls this at every offset.
    if (header.type < WalRecordType::entry || header.type > WalRecordType::end_of_segment ||
        header.kind > EntryKind::configuration || header.unused != 0 ||
        header.header_crc != record_header_crc(header, seed, offset)) {
        return std::nullopt;
    }
    header.header_crc = 0;
    return header;
}

std::uint32_t wal_payload_crc(std::string_view payload) {
    constexpr std::array<char, wal_alignment_bytes> zeros{};
    return crc32c({zeros.data(), wal_padding_bytes(payload.size())}, crc32c(payload));
}

std::string wal_segment_name(std::uint64_t number) {
    return name_of(segment_prefix, number);
}

std::string wal_reserve_name(std::uint64_t number) {
    return name_of(reserve_prefix, number);
}

std::optional<std::uint64_t> parse_wal_segment_name(std::string_view name) {
    return parse_number_after(segment_prefix, name);
}

std::optional<std::uint64_t> parse_wal_reserve_name(std::string_view name) {
    return parse_number_after(reserve_prefix, name);
}

}  // namespace cairn::raft
