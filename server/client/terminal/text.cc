#include "server/client/terminal/text.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/attribution.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"

namespace cairn::client {
namespace {

constexpr std::size_t value_bytes_shown = 100;

std::size_t width_of(std::string_view text) {
    return static_cast<std::size_t>(std::ranges::count_if(
        text, [](char c) { return (static_cast<unsigned char>(c) & 0xc0U) != 0x80; }));
}

}  // namespace

bool is_plain_text(std::string_view text, std::string_view allowed) {
    while (!text.empty()) {
        const server::DecodedCharacter character = server::decode_utf8(text);
        if (!character.valid ||
            (server::is_unprintable(character.code_point) && !allowed.contains(text.front()))) {
            return false;
        }
        text.remove_prefix(character.size_bytes);
    }
    return true;
}

std::string terminal_value(std::string_view bytes, bool& is_escaped) {
    is_escaped = !is_plain_text(bytes, "\n\t");
    std::string text = is_escaped ? server::printable(bytes) : std::string(bytes);
    return text.empty() || text.back() == '\n' ? text : text + "\n";
}

std::string json_line(std::string_view json) {
    std::string line;
    line.reserve(json.size() + 1);
    line += json.substr(0, server::plain_ascii_prefix(json));
    json.remove_prefix(line.size());
    while (!json.empty()) {
        const server::DecodedCharacter character = server::decode_utf8(json);
        if (!character.valid) {
            line += "\\ufffd";
        } else if (character.code_point < 0x20) {
            line += ' ';  // between two parts; inside strings they are escaped already
        } else if (server::is_unprintable(character.code_point)) {
            line += fmt::format("\\u{:04x}", static_cast<unsigned>(character.code_point));
        } else {
            line += json.substr(0, character.size_bytes);
        }
        json.remove_prefix(character.size_bytes);
    }
    line += '\n';
    return line;
}

std::string json_lines(const Json& list) {
    std::string text;
    for (const Json& entry : list) {
        text += json_line(entry.dump(-1, ' ', false, Json::error_handler_t::replace));
    }
    return text;
}

std::string shown(const Json& object, const char* key) {
    const Json& member = member_of(object, key);
    return member.is_number_unsigned() ? std::to_string(member.get<std::uint64_t>())
                                       : server::printable(name_of(object, key));
}

std::string or_dash(const std::string& text) {
    return text.empty() ? "-" : text;
}

std::string comma_list(const Json& list) {
    std::string text;
    for (const Json& each : list) {
        text += (text.empty() ? "" : ", ") +
                server::printable(each.is_string() ? each.get<std::string>() : each.dump());
    }
    return text;
}

std::string shown_bytes(std::string_view bytes) {
    std::size_t kept = std::min(bytes.size(), value_bytes_shown);
    // Not through the middle of a character; of bytes that aren't text, not far back.
    for (int i = 0; i < 3 && kept > 0 && kept < bytes.size() &&
                    (static_cast<unsigned char>(bytes[kept]) & 0xc0U) == 0x80;
         ++i) {
        --kept;
    }
    return server::printable(bytes.substr(0, kept)) +
           (kept < bytes.size() ? fmt::format("… ({} bytes)", bytes.size()) : "");
}

std::string shown_value(const Json& holder) {
    return shown_bytes(value_bytes(holder).value_or(""));
}

std::string comment_text(std::string_view comment) {
    return comment.empty() ? "" : server::in_quotes(comment, fsm::comment_bytes_max);
}

std::string use_text(const Json& usage) {
    const std::uint64_t bytes = number_of(usage, "bytes");
    const std::uint64_t max_bytes = number_of(usage, "max_bytes");
    return server::byte_size_text(bytes) +
           (max_bytes == 0 ? ""
                           : fmt::format(" of {} ({} %)", server::byte_size_text(max_bytes),
                                         bytes * 100 / max_bytes));
}

std::string table(const Rows& rows) {
    std::vector<std::size_t> widths(rows.empty() ? 0 : rows.front().size());
    for (const std::vector<std::string>& row : rows) {
        for (std::size_t i = 0; i < row.size(); ++i) {
            widths[i] = std::max(widths[i], width_of(row[i]));
        }
    }
    std::string text;
    for (const std::vector<std::string>& row : rows) {
        std::size_t padding = 0;  // before the next cell that isn't empty
        for (std::size_t i = 0; i < row.size(); ++i) {
            if (!row[i].empty()) {
                text.append(std::exchange(padding, 0), ' ');
            }
            text += row[i];
            padding += widths[i] - width_of(row[i]) + 2;
        }
        text += '\n';
    }
    return text;
}

}  // namespace cairn::client
