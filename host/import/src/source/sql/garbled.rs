//! Detects a dump whose UTF-8 was decoded with a legacy code page, as the `>` of Windows PowerShell does.
//!
//! Such a dump is refused rather than repaired, because no MD5 covers its names and descriptions.

use crate::source::error::Error;
use crate::source::normalize::md5;
use encoding_rs::{
    BIG5, EUC_KR, EncoderResult, Encoding, GBK, IBM866, SHIFT_JIS, WINDOWS_1251, WINDOWS_1252,
};
use muster_core::config::Md5;

/// The usual code pages of Windows and its console, by number.
static CODE_PAGES: [(u16, CodePage); 9] = [
    (
        437,
        CodePage::UpperHalf(
            "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜ¢£¥₧ƒáíóúñÑªº¿⌐¬½¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐\
             └┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u{a0}",
        ),
    ),
    (
        850,
        CodePage::UpperHalf(
            "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐\
             └┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·¹³²■\u{a0}",
        ),
    ),
    (866, CodePage::Standard(IBM866)),
    (932, CodePage::Standard(SHIFT_JIS)),
    (936, CodePage::Standard(GBK)),
    (949, CodePage::Standard(EUC_KR)),
    (950, CodePage::Standard(BIG5)),
    (1251, CodePage::Standard(WINDOWS_1251)),
    (1252, CodePage::Standard(WINDOWS_1252)),
];

const ADVICE: &str = "Dump again without the shell's `>`, as in `mysqldump --default-character-set=utf8mb4 \
                      --result-file=nacos.sql`, or pass --allow-garbled to import the text as it is";

enum CodePage {
    /// The characters of the bytes from 128 on.
    UpperHalf(&'static str),
    Standard(&'static Encoding),
}

impl CodePage {
    /// Returns the text that turns into `garbled` when its UTF-8 is decoded with this code page.
    fn original(&self, garbled: &str) -> Option<String> {
        let bytes = match self {
            Self::UpperHalf(characters) => {
                let encode = |wanted: char| match u8::try_from(wanted) {
                    Ok(byte) if byte.is_ascii() => Some(byte),
                    _ => (128..=255).zip(characters.chars()).find(|pair| pair.1 == wanted).map(|pair| pair.0),
                };
                garbled.chars().map(encode).collect::<Option<_>>()?
            }
            Self::Standard(encoding) => {
                // No character is longer in these code pages than in UTF-8. The encoder wants
                // some spare room.
                let mut bytes = Vec::with_capacity(garbled.len() + 4);
                let (result, _) = encoding
                    .new_encoder()
                    .encode_from_utf8_to_vec_without_replacement(garbled, &mut bytes, true);
                (result == EncoderResult::InputEmpty).then_some(bytes)?
            }
        };
        String::from_utf8(bytes).ok()
    }
}

/// Evidence of the dump's encoding, from the stored MD5s of contents that are not ASCII.
#[derive(Default)]
pub(super) struct EncodingEvidence {
    has_match: bool,
    /// The line of the first content that does not match.
    mismatch: Option<u64>,
    /// The line of the first content that matches once a code page is undone, and that code page.
    proof: Option<(u64, u16)>,
}

impl EncodingEvidence {
    pub(super) fn add(&mut self, line: u64, text: &str, actual: Md5, stored: Md5) {
        if self.proof.is_some() || text.is_ascii() {
            return;
        }
        if actual == stored {
            self.has_match = true;
            return;
        }
        self.mismatch.get_or_insert(line);
        // PowerShell also converts the line ends.
        let is_stored = |text: String| md5(&text) == stored || md5(&text.replace("\r\n", "\n")) == stored;
        let found = CODE_PAGES.iter().find(|(_, page)| page.original(text).is_some_and(is_stored));
        self.proof = found.map(|(number, _)| (line, *number));
    }

    /// Fails if an MD5 proves that the text is garbled. A decoding that has lost bytes leaves no proof, so a
    /// dump in UTF-16, which no dump tool writes, also fails unless an MD5 confirms its text.
    pub(super) fn check(&self, is_utf16: bool) -> Result<(), Error> {
        if let Some((line, number)) = self.proof {
            let reason = format!(
                "the text is garbled: its MD5 shows that UTF-8 was read as code page {number}. {ADVICE}"
            );
            return Err(Error::at(line, reason));
        }
        let Some(line) = self.mismatch.filter(|_| is_utf16 && !self.has_match) else { return Ok(()) };
        let reason = format!(
            "the text is probably garbled: the dump was saved as UTF-16, and no content with characters \
             outside of ASCII matches its MD5. {ADVICE}"
        );
        Err(Error::at(line, reason))
    }
}
