#include "server/client/values/listing.h"

#include <charconv>
#include <optional>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/base/byte_size.h"
#include "server/base/machine.h"
#include "server/base/printable.h"
#include "server/client/terminal/failure.h"

namespace cairn::client {

ValuePage PageReader::read() {
    auto [asked, page] = call_or_throw(session_, request_);
    const std::uint64_t size = page.values.size();
    if (request_.after.empty()) {
        const std::string& header = asked.reply.index;
        std::from_chars(header.data(), header.data() + header.size(), index_);
    }
    if (!page.next || (request_.limit != 0 && size >= request_.limit)) {
        has_more_ = false;
        return std::move(page);
    }
    // Names have to grow, or a faulty server could keep this running forever.
    if (*page.next <= request_.after) {
        throw foreign_answer(asked);
    }
    // Later pages show the moment of the first.
    if (page.index && request_.after.empty()) {
        if (!request_.at.empty()) {
            request_.at = std::to_string(*page.index);
        } else if (is_one_moment_ && *page.index != 0) {
            request_.at_index = std::to_string(*page.index);
        }
    }
    request_.limit -= request_.limit != 0 ? size : 0;
    request_.after = *page.next;
    return std::move(page);
}

StoredValue PageReader::value_of(const Json& entry) const {
    std::optional<StoredValue> stored = stored_value_of(entry);
    if (!stored || !name_of(entry).starts_with(request_.prefix)) {
        throw foreign_answer({.endpoint = session_.endpoints.current()});
    }
    return *std::move(stored);
}

void for_each_page(ListValues request, Session& session, const PageSink& sink) {
    PageReader reader(std::move(request), session);
    for (bool is_first = true; reader.has_more(); is_first = false) {
        sink(reader.read().values, is_first);
    }
}

std::map<std::string, std::string> bytes_of(StoredValues values) {
    std::map<std::string, std::string> bytes;
    for (auto& [rest, value] : values) {
        bytes.emplace_hint(bytes.end(), rest, std::move(value.bytes));
    }
    return bytes;
}

bool is_folder_marker(const std::string& rest, const std::string& bytes) {
    return bytes.empty() && (rest.empty() || rest.ends_with('/'));
}

std::uint64_t held_bytes_max() {
    static const std::uint64_t bytes = server::usable_memory_bytes() / 3;
    return bytes;
}

std::uint64_t held_bytes(std::size_t name_bytes, std::uint64_t content_bytes) {
    return 400 + 3 * name_bytes + content_bytes;
}

StoredValues read_stored_values(const ListValues& request, Session& session) {
    return read_stored_folder(request, session).values;
}

StoredFolder read_stored_folder(const ListValues& request, Session& session) {
    StoredFolder folder;
    std::uint64_t total_bytes = 0;
    for (PageReader reader(request, session); reader.has_more();) {
        const ValuePage page = reader.read();
        folder.index = reader.index();
        for (const Json& entry : page.values) {
            const std::string name = name_of(entry);
            StoredValue stored = reader.value_of(entry);
            total_bytes += held_bytes(name.size(), stored.bytes.size());
            if (total_bytes > held_bytes_max()) {
                throw Failure("the values under " + server::in_quotes(request.prefix) +
                              " are too large for the memory of this machine; the limit is " +
                              server::byte_size_text(held_bytes_max()));
            }
            if (std::string rest = name.substr(request.prefix.size());
                !is_folder_marker(rest, stored.bytes)) {
                folder.values.insert_or_assign(folder.values.end(), std::move(rest),
                                               std::move(stored));
            } else {
                folder.has_markers = true;
            }
        }
    }
    return folder;
}

std::set<std::string> read_leases(const std::string& prefix, Session& session) {
    std::set<std::string> leases;
    PageReader reader({.prefix = prefix, .keys_only = true, .only = "leases"}, session, false);
    while (reader.has_more()) {
        const ValuePage page = reader.read();
        for (const Json& entry : page.values) {
            if (const std::string name = name_of(entry); name.starts_with(prefix)) {
                leases.insert(name.substr(prefix.size()));
            }
        }
    }
    return leases;
}

std::vector<StoredValues> read_folders(const std::vector<std::string>& prefixes,
                                       const std::string& at, Session& session) {
    ListValues request{.at = at};
    if (prefixes.size() > 1) {
        const auto page = call_or_throw(session, ListValues{.prefix = prefixes.front(),
                                                            .limit = 1,
                                                            .keys_only = true,
                                                            .at = at,
                                                            .needs_index = at.empty()});
        if (!page->index) {
            throw foreign_answer(page.asked);
        }
        request.at = std::to_string(*page->index);
    }
    std::vector<StoredValues> folders;
    for (const std::string& prefix : prefixes) {
        request.prefix = prefix;
        folders.push_back(read_stored_values(request, session));
    }
    return folders;
}

}  // namespace cairn::client
