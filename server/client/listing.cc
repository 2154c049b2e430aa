#include "server/client/listing.h"

#include <optional>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/base/byte_size.h"
#include "server/base/machine.h"
#include "server/base/printable.h"
#include "server/client/failure.h"
#include "server/client/output.h"
#include "server/client/request.h"

namespace cairn::client {

int PageReader::read(Json& page) {
    const Asked asked = endpoints_.ask(make_question(options_, {}), Repeat::harmless);
    if (asked.verdict.exit_status != exit_done) {
        return fail(options_, asked);
    }
    page = parse_json(asked.reply.body);
    if (!member_of(page, "values").is_array()) {
        return foreign_answer(asked);
    }
    const std::uint64_t size = page["values"].size();
    const std::optional<std::string> next = bytes_of(page, "next");
    if (!next || (options_.limit != 0 && size >= options_.limit)) {
        has_more_ = false;
        return exit_done;
    }
    // Names have to grow, or a faulty server could keep this running forever.
    if (*next <= options_.after_name) {
        return foreign_answer(asked);
    }
    // Later pages show the moment of the first.
    if (const Json& index = member_of(page, "index");
        index.is_number_unsigned() && options_.after_name.empty()) {
        if (!options_.at.empty()) {
            options_.at = index.dump();
        } else if (is_one_moment_ && index != 0) {
            options_.at_index = index.dump();
        }
    }
    options_.limit -= options_.limit != 0 ? size : 0;
    options_.after_name = *next;
    return exit_done;
}

int for_each_page(Options options, Endpoints& endpoints, const PageSink& sink) {
    PageReader reader(std::move(options), endpoints);
    for (bool is_first = true; reader.has_more(); is_first = false) {
        Json page;
        if (const int status = reader.read(page); status != exit_done) {
            return status;
        }
        if (!sink(page, is_first)) {
            return exit_refused;
        }
    }
    return exit_done;
}

std::optional<StoredValue> stored_value_of(const Json& value) {
    std::optional<std::string> bytes = value_bytes(value);
    if (!bytes) {
        return std::nullopt;
    }
    return StoredValue{.bytes = *std::move(bytes),
                       .index = number_of(value, "index"),
                       .lease = name_of(value, "lease"),
                       .expires = value.contains("expire"),
                       .is_lease = value.contains("tied")};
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

int read_stored_values(const Options& options, Endpoints& endpoints, StoredValues& values) {
    Options listing = options;
    listing.verb = Verb::list;
    listing.keys_only = false;
    std::uint64_t total_bytes = 0;
    return for_each_page(listing, endpoints, [&](const Json& page, bool) {
        for (const Json& value : page["values"]) {
            const std::string name = name_of(value);
            std::optional<StoredValue> stored = stored_value_of(value);
            if (!stored || !name.starts_with(options.name)) {
                (void)foreign_answer({.endpoint = endpoints.current()});
                return false;
            }
            total_bytes += held_bytes(name.size(), stored->bytes.size());
            if (total_bytes > held_bytes_max()) {
                complain("the values under " + server::in_quotes(options.name) +
                         " are too large for the memory of this machine; the limit is " +
                         server::byte_size_text(held_bytes_max()));
                return false;
            }
            if (std::string rest = name.substr(options.name.size());
                !is_folder_marker(rest, stored->bytes)) {
                values[std::move(rest)] = *std::move(stored);
            }
        }
        return true;
    });
}

}  // namespace cairn::client
