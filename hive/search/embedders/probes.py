"""The fixed texts with which a model is calibrated. They are model-written."""

from typing import Final

PAIRS: Final = (
    ("When is the next departure by rail?", "The train leaves in the morning."),
    ("What did the physician prescribe?", "The doctor gave the child medicine."),
    ("Why can I not log in?", "The password is wrong."),
    ("What does a loaf cost now?", "The price of bread has risen."),
    ("Who won the cup final?", "Leeds beat Porto 2-1 after extra time and lifted the trophy."),
    ("What causes the pressure loss?", "A cracked seal makes the pump leak, so pressure drops."),
    ("How long are backups kept?", "Nightly database snapshots are deleted after thirty days."),
    ("Which instrument does Mara play?", "Mara has taken cello lessons since she was six."),
    ("How can the lease be ended?", "Either party may terminate with three months of notice."),
    ("Where do sea turtles nest?", "The females return to the beach to bury their eggs in sand."),
    ("When did the empire fall?", "Its capital was captured in 1453, which ended imperial rule."),
    ("Will it rain tomorrow?", "The forecast shows heavy showers and strong wind from the west."),
    ("What is Tom's job?", "Tom: I finally started as a teacher at the primary school!"),
    ("Why did the build fail?", "The compiler reported a missing header in the parser module."),
    ("How do stars produce light?", "Hydrogen fuses into helium in the core and releases energy."),
    ("Who was elected mayor?", "Voters chose the Green candidate to lead the city for four years."),
    ("How do I cook the rice?", "Rinse the grains, add water and simmer for twelve minutes."),
    ("Has the customer paid?", "Invoice 2291 was settled by bank transfer on Friday."),
    ("Who painted the ceiling?", "The frescoes in the chapel are the work of an Italian artist."),
    ("When should roses be pruned?", "Cut the bushes back in late winter, before the buds open."),
)
"""Questions and their answers, each pair on a topic of its own."""

TRANSLATED_COUNT: Final = 4
TRANSLATIONS: Final = {
    "de": "Der Zug fährt am Morgen ab.|Der Arzt gab dem Kind ein Heilmittel."
    "|Das Kennwort ist falsch.|Das Brot ist teurer geworden.",
    "es": "El tren sale por la mañana.|El médico le dio un remedio al niño."
    "|La contraseña está mal.|El precio del pan ha subido.",
    "ru": "Поезд отправляется утром.|Врач дал ребёнку лекарство."
    "|Пароль неверный.|Цена на хлеб выросла.",
    "el": "Το τρένο φεύγει το πρωί.|Ο γιατρός έδωσε φάρμακο στο παιδί."
    "|Ο κωδικός πρόσβασης είναι λάθος.|Η τιμή του ψωμιού αυξήθηκε.",
    "ar": "يغادر القطار في الصباح.|أعطى الطبيب الطفل دواء.|كلمة المرور خاطئة.|ارتفع سعر الخبز.",
    "hi": "ट्रेन सुबह रवाना होती है।|डॉक्टर ने बच्चे को दवा दी।|पासवर्ड गलत है।|रोटी की कीमत बढ़ गई है।",
    "th": "รถไฟออกในตอนเช้า|หมอให้ยาแก่เด็ก|รหัสผ่านไม่ถูกต้อง|ราคาขนมปังสูงขึ้น",
    "zh": "火车早上出发。|医生给孩子开了药。|密码错误。|面包的价格上涨了。",
    "ja": "電車は朝に出発します。|医者は子供に薬を与えた。|パスワードが違います。"
    "|パンの値段が上がった。",
    "ko": "기차는 아침에 출발합니다.|의사가 아이에게 약을 주었습니다."
    "|비밀번호가 틀렸습니다.|빵 가격이 올랐습니다.",
}
"""The first answers in other languages."""
