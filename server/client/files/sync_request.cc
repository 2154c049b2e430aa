#include "server/client/files/sync_request.h"

#include <algorithm>
#include <string_view>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/base64.h"
#include "server/base/byte_size.h"
#include "server/base/json_text.h"
#include "server/base/printable.h"
#include "server/client/values/batch_writer.h"

namespace cairn::client {
namespace {

// Beyond this, checking the unchanged values isn't worth sending them.
constexpr PartSize whole_size{15'000, std::size_t{4} << 20U};

// The elements of a JSON list or object, and of its twin for names that aren't UTF-8.
class NamedElements {
 public:
    // Begins an element with its name, and returns the text to continue.
    std::string& add(std::string_view name) {
        const bool is_text = fsm::is_valid_utf8(name);
        std::string& json = is_text ? text_ : base64_;
        json += json.empty() ? "" : ",";
        if (is_text) {
            server::append_json_string(name, json);
        } else {
            server::append_base64(name, json += '"');
            json += '"';
        }
        return json;
    }
    std::string members(std::string_view key, char open, char close) const {
        return fmt::format(R"(,"{0}":{1}{3}{2},"{0}_base64":{1}{4}{2})", key, open, close, text_,
                           base64_);
    }

 private:
    std::string text_;
    std::string base64_;
};

std::size_t size_of(const SyncedValues::value_type& each) {
    constexpr std::size_t syntax_bytes = 32;
    const auto& [rest, value] = each;
    return syntax_bytes + 2 * rest.size() + (value.bytes != nullptr ? value.bytes->size() : 0);
}

void add_value(const SyncedValues::value_type& each, NamedElements& values) {
    const auto& [rest, value] = each;
    // In an object, the node doesn't infer a type from the text.
    std::string& json = values.add(rest) += ":{";
    append_compact_value(*value.bytes, json);
    if (value.type != fsm::ValueType::unknown) {
        json += fmt::format(R"(,"type":"{}")", fsm::name_of(value.type));
    }
    json += '}';
}

// Returns the end of the part that begins with `first`.
SyncedValues::const_iterator end_of_part(const SyncedValues& values,
                                         SyncedValues::const_iterator first, PartSize size) {
    auto end = first;
    for (std::size_t count = 0, bytes = 0; end != values.end(); ++end, ++count) {
        bytes += size_of(*end);
        if (count > 0 && (count >= size.count_max || bytes > size.bytes_max)) {
            break;
        }
    }
    return end;
}

// With `names`, the node prunes only the candidates, and so no excluded value.
std::string part_after(const std::string& prefix, const SyncedValues& candidates,
                       const std::string& after, PartSize size) {
    const auto first =
        after.empty() ? candidates.begin()
                      : candidates.upper_bound(after.substr(std::min(prefix.size(), after.size())));
    const auto end = end_of_part(candidates, first, size);
    const bool prunes =
        std::any_of(first, end, [](const auto& each) { return each.second.bytes == nullptr; });
    NamedElements values;
    NamedElements names;
    for (auto each = first; each != end; ++each) {
        if (each->second.bytes != nullptr) {
            add_value(*each, values);
        }
        if (prunes) {
            names.add(prefix + each->first);
        }
    }
    std::string json = values.members("values", '{', '}');
    json += prunes ? R"(,"prune":true)" + names.members("names", '[', ']') : "";
    if (end != candidates.end()) {
        server::append_bytes_member("until", prefix + std::prev(end)->first, json += ',');
    }
    return json;
}

std::string whole_folder(const std::string& prefix, const SyncedValues& all, bool prunes) {
    if (end_of_part(all, all.begin(), whole_size) != all.end()) {
        return "";
    }
    if (!prunes) {
        return part_after(prefix, all, "", {});
    }
    NamedElements values;
    for (const auto& each : all) {
        if (each.second.bytes != nullptr) {
            add_value(each, values);
        }
    }
    return values.members("values", '{', '}') + R"(,"prune":true,"allow_empty":true)";
}

}  // namespace

PlanRequest sync_request(const std::string& prefix, const SyncedValues& candidates,
                         const SyncedValues& all, bool prunes) {
    PlanRequest request{"/v1/sync"};
    if (prefix.empty()) {
        request.members["all"] = true;
    } else {
        set_bytes(request.members, "prefix", prefix);
    }
    request.part = [&prefix, &candidates](const std::string& after, PartSize size) {
        return part_after(prefix, candidates, after, size);
    };
    request.whole = [&prefix, &all, prunes] { return whole_folder(prefix, all, prunes); };
    const auto largest = std::ranges::max_element(candidates, {}, size_of);
    if (largest != candidates.end() && largest->second.bytes != nullptr) {
        request.largest_value = fmt::format("{} has {}", server::in_quotes(largest->first),
                                            server::byte_size_text(largest->second.bytes->size()));
    }
    return request;
}

}  // namespace cairn::client
