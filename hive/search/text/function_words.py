"""Function words and letters, by which languages are recognised and questions are trimmed.

tantivy has stop words for the languages in `LISTED`. The lists here add question words to those,
and stand in where tantivy has none. They are model-written.
"""

from __future__ import annotations

from typing import Final

ENGLISH_WORDS: Final = (
    "a|about|am|an|and|any|are|as|at|be|been|but|by|can|could|did|do|does|for|from|had|has|have"
    "|he|her|him|his|how|i|if|in|into|is|it|its|me|my|of|on|or|our|she|should|so|than|that|the"
    "|their|them|then|there|these|they|this|those|to|was|we|were|what|when|where|which|who|whom"
    "|whose|why|with|would|you|your"
)
LISTED: Final = ("de", "es", "fr", "pt", "it", "nl", "sv", "da", "no", "fi", "hu", "ru")

WORDS: Final = {
    "de": "wer wen wem wessen wann warum wieso wie wo woher wohin womit wofür wogegen welche "
    "welcher welches viele wurde wurden lautet heißt hoch oft lange",
    "es": "cuál cuáles quién quiénes cómo cuándo dónde cuánto cuánta cuántos cuántas",
    "fr": "qui que quel quelle quels quelles quand où combien pourquoi quoi a est les été",
    "pt": "quem qual quais onde quanto quanta quantos quantas porque é",
    "it": "chi quanto quando cosa qual quali",
    "nl": "wie wat hoe waar wanneer waarom welk welke hoeveel we",
    "sv": "många",
    "da": "hvem hvornår hvorfor hvordan hvilken hvilket hvilke",
    "no": "hvilket",
    "fi": "milloin kuinka miten montako",
    "hu": "hol hány mennyi melyik",
    "tr": "ve bir bu şu ile için da de mi mı mu mü ne neden nedir neydi neyi nasıl nerede nereye "
    "hangi hangisi hangisidir kim kimdir kimdi kimin kaç kadar olarak olan gibi daha çok veya en "
    "değil yok var sonra önce tarafından kime kimi kimde kimden kiminle nerden nereden neresi "
    "neye kaçta kaçıncı zaman",
    "ro": "și şi în de la cu pe din un o a al ale ai au este sunt fost era care ce cine când unde "
    "cum cât câte câți pentru să se nu mai sau lui cel cea că prin unei unui",
    "pl": "i w z na do nie się jest są był była było to że o od po za dla przez jak co kto gdzie "
    "kiedy ile czy dlaczego jaki jaka jakie który która które lub oraz ma mam mamy kim kogo komu "
    "czym czego skąd jaką jakiej jakim jakiego której którym którego",
    "cs": "a v ve s z na do se je jsou byl byla bylo to že o od po za pro jak co kdo kde kdy kolik "
    "proč jaký jaká jaké který která které nebo není nelze při",
    "id": "yang dan di ke dari untuk dengan pada ini itu adalah tidak dalam akan atau oleh apa "
    "apakah siapa kapan mana berapa bagaimana mengapa dapat sudah",
    "vi": "là của và có không được trong cho với các những một này đó đã đang sẽ bị ở từ để khi "
    "gì nào ai đâu sao bao nhiêu vào về như mấy chưa",
    "ru": "какое какие каком каких какого какую каким какому какими каков какова каково каковы "
    "сколько почему кем кого кому откуда который которая которые это "
    "і та що як хто де коли який яка які скільки чому це є з від",
    "el": "ο η το οι τα του της των τον την τη τους τις ένα ένας μια και να θα σε στο στη στην "
    "στον στα στις στους με για από που πού είναι ήταν τι ποιος ποια ποιο ποιοι ποιες ποιον πότε "
    "πώς πόσο πόσα πόσοι πόσες γιατί έχει είχε ότι ως",
    "ar": "في من على إلى عن مع ما ماذا متى أين كيف كم لماذا هل أي هو هي هذا هذه ذلك تلك الذي التي "
    "ماهي ماهو بماذا لمن بأي أية اين اي الى هى فى التى عندما "
    "حيث بين عند لدى خلال حول قبل بعد أثناء حتى منذ ثم كل بعض هناك هم ال ان او أنه أنها انه انها "
    "له لها إليه إليها اليه اليها عليه عليها منه منها يتم يمكن يكون تكون والتي والذي "
    "الذين كان كانت أن أو و تم قد فيه فيها به بها از در که را با است این چه کجا چرا",
    "hi": "का की के को में से पर ने और या है हैं था थी थे क्या कौन किस किसने किसे किसके किन कब कहाँ "
    "कहां क्यों कैसे कितने कितनी कितना एक यह वह इस उस लिए सा सी किया गया जाता द्वारा "
    "किससे किसका किसकी किसको",
    "ko": "누가 어떤 어느 왜 몇 무슨 며칠 씨 님",
}

COMMON_WORDS: Final = {
    "ar": "عام سنة يوم وقت فترة تاريخ قرن عصر اسم يسمى يطلق يعرف معنى يعني تعريف عدد يبلغ بلغ "
    "نسبة أول ثاني ثالث آخر أخرى أكبر أكثر أهم أفضل أشهر أقل كبير صغير جديد قديم عامة خاص "
    "رئيسي حالي يوجد توجد يقع تقع موقع مكان منطقة مدينة دولة دول بلد بلاد عالم عالمي عربي "
    "دولي وطني شمال جنوب شرق غرب يعتبر يعد يمثل يشكل يتكون يشمل يضم يحتوي يستخدم استخدام "
    "يعمل عمل قام يقوم أصبح صار بدأ بداية نهاية حدث حصل جاء قال أدى نوع شكل جزء شيء شخص "
    "ناس سبب نتيجة هدف دور طريقة طريق نظام مجموعة مركز مجال حالة عملية مستوى رئيس ملك "
    "حكومة حكم حرب شعب سكان لغة علم حياة ولد ميلاد أسس تأسيس إنشاء نفس غير أحد إحدى ذات "
    "ذو عدة جميع معظم كثير مثل ضد دون تحت فوق نحو حسب وفقا بن أبو عبد محمد الله اذكر ذكر "
    "أعط أعطي مثال تسمى تسمية كلمة مصطلح لقب ترتيب إجمالي مرة مدى جهة جانب بشأن أنواع "
    "أساس صاحب بناء مقارنة ضمن لا لم لن هما أم كيفية ممن بكم مين متي اى اثناء الذى يكن "
    "تتكون تبلغ يمكن تمثل تعتبر تعد قامت بدأت أصبحت اتحاد متحدة جمهورية مملكة",
    "vi": "người năm ngày tháng thời gian tên gọi nước quốc gia thành phố tỉnh vùng nơi thế "
    "giới việt nam làm ra lên đến theo trên sau trước tại thuộc nằm gồm bao dùng sử dụng "
    "tạo lập sinh đầu tiên nhất lớn chính nhiều số hai thứ cách loại phần việc điều công "
    "hiện nay còn cũng thể phải mà thì do bởi bằng hay hoặc",
}
"""Words such as "year", "name" and "city", which count little towards a strong match. In other
languages their length shows that they are common; Arabic stems and Vietnamese syllables are all
short."""

UNSPACED_WORDS: Final = (
    "为什么|為什麼|什么时候|什么|什麼|怎么样|哪家|哪儿|哪天|哪位|几(?![乎何])|"
    "怎么|怎麼|怎样|如何|多少|哪里|哪裡|哪些|哪个|哪一|哪|谁|誰|吗|嗎|呢|是|(?<!目)的"
    "|(?:され|して|してい|でき|あり|[しいで])?(?:ます|ました|ません)か?|ですか?|でしたか?|を"
    "|どこ|いつ|なぜ|どの|どれ|いくつ|いくら|(?:は何?|何)(?=[?\uff1f]|です)|は(?=[何誰]|ど[このれ]|い[つく])"
    r"|[있없했]?[습합입됩]니[다까]|\B(?:에서|으로|[은는을를])\b"
    r"|\b(?:누구|무엇|언제|어디|얼마|어떻|어때|뭐|뭘|뭔)\w*"
    r"|\b(?:[있했][어지니나다]|[해돼])요?\b|\B(?:이야|이에요|예요)\b"
    r"|\B(?:되었|하였|[했였하되인])?(?:나요|가요|까요)\b"
    r"|(?<=\w\w)[의이가에와과로]\b"
    "|อะไร|ใคร|ที่ไหน|ไหน|เมื่อไหร่|เมื่อไร|เมื่อใด|อย่างไร|ทำไม|เท่าไหร่|เท่าไร|เท่าใด|หรือไม่"
    "|ยังไง|หรือยัง|ไหม|กี่|ใด|คือ|เป็น|ของ|ที่(?!ย)|และ|ใน|การ|ความ|ได้"
)
"""A pattern for the function words of Chinese, Japanese and Thai, and Korean question words
and endings."""

UNMARKED_QUESTION: Final = (
    "อะไร|ใคร|ไหน|ไหร่|เมื่อไร|อย่างไร|ทำไม|เท่าไร|เท่าใด|ยังไง|หรือยัง|หรือไม่|หรือเปล่า|ไหม$|(?<!เ)กี่"
    "|[すた]か。?$"
)

LETTERS: Final = {
    "de": "äöüß",
    "es": "áéíóúñ",
    "fr": "àâçèéêëîïôùûœ",
    "pt": "àáâãçéêíóôõú",
    "it": "àèéìòù",
    "nl": "ëï",
    "sv": "åäö",
    "da": "åæø",
    "no": "åæø",
    "fi": "äö",
    "hu": "áéíóöőúüű",
    "tr": "âçğıöşü",
    "ro": "ăâîșțşţ",
    "pl": "ąćęłńóśźż",
    "cs": "áčďéěíňóřšťúůýž",
    "id": "",
    "vi": "àáâãèéêìíòóôõùúýăđĩũơư" + "".join(map(chr, range(0x1EA1, 0x1EFA, 2))),
}
"""The languages in Latin script besides English, with their letters outside ASCII."""
