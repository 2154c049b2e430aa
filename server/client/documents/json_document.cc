// Reads JSON with nlohmann_json's SAX interface, which gives the spelling of numbers.
#include <algorithm>
#include <cctype>
#include <sstream>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/base/printable.h"
#include "server/client/documents/document.h"

namespace cairn::client {
namespace {

class JsonDocumentReader {
 public:
    using Kind = DocumentNode::Kind;

    JsonDocumentReader(std::string_view text, Document* document)
        : text_(text), input_(std::string(text)), document_(document) {}

    std::optional<DocumentError> read() {
        nlohmann::json::sax_parse(input_, this, nlohmann::json::input_format_t::json,
                                  /*strict=*/true, /*ignore_comments=*/true);
        return error_;
    }

    bool null() { return add(Kind::null); }
    bool boolean(bool value) { return add(Kind::literal, value ? "true" : "false"); }
    // The parser calls this only for numbers with a minus sign.
    bool number_integer(std::int64_t value) {
        return add(Kind::literal, value == 0 ? "-0" : std::to_string(value));
    }
    bool number_unsigned(std::uint64_t value) { return add(Kind::literal, std::to_string(value)); }
    bool number_float(double /*value*/, const std::string& text) {
        return add(Kind::literal, text);
    }
    bool string(std::string& text) { return add(Kind::string, std::move(text)); }
    // JSON text has no binary values.
    static bool binary(nlohmann::json::binary_t& /*value*/) { return false; }
    bool start_object(std::size_t /*size*/) { return add(Kind::table); }
    bool start_array(std::size_t /*size*/) { return add(Kind::list); }
    bool end_object() { return end_array(); }

    bool end_array() {
        if (document_ != nullptr) {
            document_->close().span.end = take_token().end;
        }
        return true;
    }

    bool key(std::string& name) {
        if (document_ != nullptr) {
            document_->add_key(std::move(name), line()).key_span = take_token();
        }
        return true;
    }

    bool parse_error(std::size_t position, const std::string& /*token*/,
                     const nlohmann::json::exception& error) {
        constexpr int number_overflow = 406;
        // The rest of the message repeats the text, which may be a secret.
        std::string_view cause = error.what();
        cause = cause.substr(0, cause.find("; last read"));
        cause = error.id == number_overflow ? "the number is too large; put it in quotes"
                                            : cause.substr(cause.find(" - ") + 3);
        const std::string_view before = text_.substr(0, position - 1);
        if ((cause.starts_with("unexpected '}'") || cause.starts_with("unexpected ']'")) &&
            before.substr(0, before.find_last_not_of(" \t\r\n") + 1).ends_with(',')) {
            cause = "remove the comma before the closing bracket";
        }
        // The grammar of JSON allows any number, and half of a surrogate pair.
        const bool may_be_valid = error.id == number_overflow || cause.contains("surrogate");
        error_ = {line_at(text_, std::min(position, text_.size()) - 1), server::printable(cause),
                  !may_be_valid};
        return false;
    }

 private:
    bool add(Kind kind, std::string text = {}) {
        if (document_ != nullptr) {
            DocumentNode& node = document_->add(kind, std::move(text));
            node.span = take_token();
            if (!node.is_scalar() && document_->has_spans()) {
                node.style = DocumentNode::Style::flow;
            }
            if (document_->depth() > document_depth_max) {
                error_ = too_deep_error(line());
            }
        }
        return !error_;
    }

    // Returns the span of the token that the parser has just read.
    TextSpan take_token() {
        if (!document_->has_spans()) {
            return {};
        }
        std::size_t begin = skip_blanks(Syntax::json, text_, token_end_);
        if (text_[begin] == ',' || text_[begin] == ':') {
            begin = skip_blanks(Syntax::json, text_, begin + 1);
        }
        // The parser reads beyond a number to find its end.
        token_end_ = std::min(text_.find_first_not_of("+-.0123456789eE", begin), text_.size());
        if (token_end_ == begin) {
            token_end_ = static_cast<std::size_t>(input_.tellg());
        }
        return TextSpan::of(begin, token_end_);
    }

    // Returns the line that the parser has reached.
    std::uint64_t line() {
        const auto offset = static_cast<std::size_t>(input_.tellg());
        line_ += line_at(text_.substr(counted_bytes_), offset - counted_bytes_) - 1;
        counted_bytes_ = offset;
        return line_;
    }

    std::string_view text_;
    std::istringstream input_;
    Document* document_;
    std::size_t token_end_ = 0;
    std::size_t counted_bytes_ = 0;
    std::uint64_t line_ = 1;
    std::optional<DocumentError> error_;
};

}  // namespace

void blank_final_commas(std::string& json) {
    std::size_t last = 0;       // the last character that is neither white space nor in a comment
    bool follows_item = false;  // that is a comma after an item
    for (std::size_t at = 0; at < json.size(); ++at) {
        const char letter = json[at];
        if (json.compare(at, 2, "//") == 0) {
            at = std::min(json.find('\n', at), json.size());
        } else if (json.compare(at, 2, "/*") == 0) {
            at = std::min(json.find("*/", at + 2), json.size()) + 1;
        } else if (std::isspace(static_cast<unsigned char>(letter)) == 0) {
            if (follows_item && (letter == '}' || letter == ']')) {
                json[last] = ' ';
            }
            follows_item =
                letter == ',' && std::string_view("{[,").find(json[last]) == std::string_view::npos;
            last = at;
            if (letter == '"') {
                for (++at; at < json.size() && json[at] != '"';) {
                    at += json[at] == '\\' ? 2 : 1;
                }
            }
        }
    }
}

std::optional<DocumentError> parse_json_document(std::string_view text, Document* document) {
    return JsonDocumentReader(text, document).read();
}

}  // namespace cairn::client
